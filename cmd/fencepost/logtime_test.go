package main

import (
	"math/rand"
	"testing"
	"testing/quick"
	"time"
)

func TestLogTime(t *testing.T) {
	if err := quick.Check(func(nanos int64, halfHours int8) bool {
		at := time.Unix(0, nanos).In(time.FixedZone("", int(halfHours%4)*1800))
		return string(appendLogTime([]byte("x"), at)) == "x"+at.Format(logTimeLayout)
	}, &quick.Config{Rand: rand.New(rand.NewSource(1))}); err != nil {
		t.Error(err)
	}
}
