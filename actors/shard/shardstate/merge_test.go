package shardstate_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/lostcommits"
	"fencepost/actors/shard/shardstate"
	"fencepost/actors/shard/statefile"
	"fencepost/soak/rig/try"
)

var epoch = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)

// maker fills a record by reflection, so that a new field is tested without being named here. A scalar has one of so many values:
// few make ties and equal keys, and many make lists overflow.
type maker struct {
	*rand.Rand
	values, longest int
}

func newMaker(seed uint64) maker {
	m := maker{rand.New(rand.NewPCG(seed, 1)), 2, 4}
	if seed%50 == 0 {
		m.values, m.longest = 200, 90
	}
	return m
}

func (m maker) fill(v reflect.Value) {
	n := 1 + m.IntN(m.values)
	switch v.Interface().(type) {
	case time.Time:
		v.Set(reflect.ValueOf(epoch.Add(time.Duration(n) * (time.Hour + 1))))
		return
	case netip.AddrPort:
		v.Set(reflect.ValueOf(netip.MustParseAddrPort(fmt.Sprintf("10.0.1.%d:7946", n))))
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for _, field := range v.Fields() {
			m.fill(field)
		}
	case reflect.Slice:
		for i := range m.IntN(m.longest) {
			v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
			m.fill(v.Index(i))
		}
	case reflect.Pointer:
		if m.IntN(4) > 0 {
			v.Set(reflect.New(v.Type().Elem()))
			m.fill(v.Elem())
		}
	case reflect.Bool:
		v.SetBool(n%2 == 0)
	case reflect.String:
		v.SetString(fmt.Sprintf("10.0.0.%d:5432", n))
	default:
		v.Set(reflect.ValueOf(n).Convert(v.Type()))
	}
}

func (m maker) raw() (r shardstate.Record) {
	m.fill(reflect.ValueOf(&r).Elem())
	// Beyond its bound, which of the lost commits make room depends on when they were acknowledged.
	r.LostCommits = r.LostCommits[:min(len(r.LostCommits), lostcommits.MaxFailovers/3)]
	return r
}

// record has sorted lists without repeated keys, as a shard's does.
func (m maker) record() shardstate.Record {
	r := m.raw()
	r.ForgetAt = epoch.Add(time.Duration(m.IntN(5)/4) * time.Hour)
	r.SystemID = 1<<63 + uint64(m.IntN(5)/4)
	return mergedIntoNothing(r)
}

func mergedIntoNothing(r shardstate.Record) shardstate.Record {
	return shardstate.Merge(shardstate.Record{ForgetAt: r.ForgetAt, ClusterState: shardstate.ClusterState{SystemID: r.SystemID}}, r)
}

func same(t *testing.T, seed uint64, law string, a, b shardstate.Record) {
	t.Helper()
	if !shardstate.Equal(a, b) {
		t.Fatalf("seed %d: not %s:\n%+v\n%+v", seed, law, a, b)
	}
}

func TestMergeInAnyOrder(t *testing.T) {
	for seed := range uint64(1000) {
		m := newMaker(seed)
		a, b, c := m.record(), m.record(), m.record()
		same(t, seed, "idempotent", shardstate.Merge(a, a), a)
		same(t, seed, "unchanged by nothing", shardstate.Merge(a, shardstate.Record{}), a)
		same(t, seed, "commutative", shardstate.Merge(a, b), shardstate.Merge(b, a))
		same(t, seed, "associative", shardstate.Merge(shardstate.Merge(a, b), c), shardstate.Merge(a, shardstate.Merge(b, c)))
		same(t, seed, "learnt once", shardstate.Reconcile(shardstate.Reconcile(a, b), b), shardstate.Reconcile(a, b))
		same(t, seed, "immutable", a, newMaker(seed).record())
	}
}

func TestEveryFieldIsMergedAndEncoded(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[shardstate.Record]()) {
		isMerged := false
		for seed := range uint64(20) {
			r := newMaker(1 + seed).raw()
			isMerged = isMerged || !reflect.ValueOf(mergedIntoNothing(r)).FieldByIndex(field.Index).IsZero()
		}
		if !isMerged {
			t.Errorf("Merge drops %s", field.Name)
		}
		if key, _, _ := strings.Cut(field.Tag.Get("json"), ","); key == "" && !field.Anonymous {
			t.Errorf("%s needs a JSON key, or renaming it would change the stored format", field.Name)
		}
	}
}

func TestRecordSurvivesTheHandover(t *testing.T) {
	for seed := range uint64(300) {
		sent := newMaker(seed).record()
		text, err := json.Marshal(sent)
		try.Must(t, err)
		var received shardstate.Record
		try.Must(t, json.Unmarshal(text, &received))
		same(t, seed, "the same in the next process", shardstate.Reconcile(shardstate.Record{}, received), sent)
	}
}

func TestRecordSurvivesTheFile(t *testing.T) {
	for seed := range uint64(60) {
		m, path := newMaker(seed), filepath.Join(t.TempDir(), "state")
		var want shardstate.Record
		for range 2 {
			r := m.record()
			_, err := statefile.Disk{}.Save(path, r)
			try.Must(t, err)
			want = shardstate.Reconcile(r, want)
			same(t, seed, "the same after a restart", statefile.Disk{}.Load(path, zerolog.Nop()), want)
		}
	}
}

func TestLiftedBarStaysLifted(t *testing.T) {
	var barred shardstate.Record
	barred.Bans.Put(epoch, shardstate.ElectionBan{WritableServerID: shardstate.WritableServerID{Host: "b"}})
	lifted := barred
	lifted.Bans.Replace(epoch.Add(-time.Hour), nil) // The clock was set back.
	if bars := shardstate.Merge(barred, lifted).Bans.Values(); bars != nil {
		t.Errorf("the merge has brought back %v", bars)
	}
}
