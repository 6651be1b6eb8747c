package twins

import (
	"slices"
	"testing"

	"fencepost/soak/rig/try"
)

// sends is a step of the first client.
func sends(messages ...[]Message) Step { return Step{Messages: slices.Concat(messages...)} }

// These are the shortest forms of differences that random scripts have found. Each has a Fencepost that has seen no other.
func TestReducedScripts(t *testing.T) {
	sync := []Message{{Kind: syncs}}
	endCopy := sends([]Message{{Kind: copyDone}}, sync)
	copyToView := extended("COPY common.manifest"+fromStdin, stores)
	copyToView[2].FailsCopy = true
	longSelect := extended(`SELECT currval('common.unused')`, 0)
	longSelect[0].Padding, longSelect[0].PadsFront = 2*analysedBytes, true
	longComment := extended("", 0)
	longComment[0].Padding = 2 * analysedBytes
	lastInsertID := queries(0, `INSERT INTO common.invoice (id) VALUES (1)`, selectLastval.sql)
	lastInsertID.Contested = true
	selectOne := shows("SELECT 1")

	r := start(t, *version, false)
	for name, s := range map[string]Script{
		"COPY fails before it reads its Sync": {Setup: copySetup, Steps: []Step{sends(copyToView, sync), endCopy}},
		"Sync arrives after CopyInResponse": {Setup: copySetup, Steps: []Step{
			prepares("s", selectOne), sends(extended("COPY common.cargo"+fromStdin, stores)), sends(sync), endCopy,
			runs("s"), queries(1, selectOne.sql),
		}},
		"statement follows a failed COPY in its batch": {Setup: copySetup, Steps: []Step{
			sends(extended("COPY common.cargo"+fromStdin, stores), sync),
			sends([]Message{{Kind: copyData, Data: badRow}, {Kind: copyDone}}, extended(selectOne.sql, 0), sync), queries(1, selectOne.sql),
		}},
		"short SET beside a long comment": {Steps: []Step{
			sends(extended("SET work_mem = '1MB'", sets), longComment, sync), queries(1, selectOne.sql),
		}},
		"tag of DEALLOCATE ALL is cut": {Arm: Arm{Process: Process{CutsAnswers: true}}, Seed: 374, Steps: []Step{
			sends(extended("DEALLOCATE ALL", 0), prepares("s", selectOne).Messages), runs("s"),
		}},
		"short SET beside a long text": {Setup: sequences.setup, Code: true, Steps: []Step{
			sends(extended("SET work_mem = '1MB'", sets), longSelect, sync), queries(1, selectOne.sql),
		}},
		"first lastval without a catalog": {Arm: Arm{Process: Process{WithoutCatalog: true}}, Setup: lastNumbers.setup, Code: true, Steps: []Step{
			queries(1, "DELETE FROM common.item"), queries(0, "DELETE FROM common.item"), lastInsertID,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s.Pool, s.Logins = 1, []int{plainLogin, plainLogin}
			r.spoiled = true
			o, err := r.Compare(t.Context(), s)
			try.Must(t, err)
			if o.Difference != nil {
				t.Error(o.Difference)
			}
		})
	}
}
