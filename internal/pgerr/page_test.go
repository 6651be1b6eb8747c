package pgerr

import (
	"bytes"
	"errors"
	"os"
	"regexp"
	"testing"
)

func TestPageHasEveryCode(t *testing.T) {
	t.Parallel()
	source, err1 := os.ReadFile("codes.go")
	page, err2 := os.ReadFile("../../docs/errors.md")
	codes := regexp.MustCompile(`= "(\w{5})"`).FindAllSubmatch(source, -1)
	if err := errors.Join(err1, err2); err != nil || len(codes) == 0 {
		t.Fatal(len(codes), err)
	}
	for _, code := range codes {
		if !bytes.Contains(page, code[1]) {
			t.Errorf("docs/errors.md lacks %s", code[1])
		}
	}
}
