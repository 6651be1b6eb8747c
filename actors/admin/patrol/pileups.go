package patrol

const (
	// mostPause is the most rounds between two checks of statements that were merely slow.
	mostPause = 10
	// forgetAfter is how many rounds without a check end the back-off. It outlasts a statement, or each short report would cost a check.
	forgetAfter = 60
)

// pileUps decides when slow statements are checked for locks. Only the server knows whether they wait, so a member that always runs
// some queries it less and less often, until there are more of them than before.
type pileUps struct {
	most  int // slow statements at one time
	pause int // in rounds
	next  int // the first round in which a check is due
}

func (p *pileUps) isDue(round, slow int) bool {
	if slow == 0 {
		return false
	}
	if slow > p.most || round >= p.next+forgetAfter {
		*p = pileUps{most: slow}
	}
	return round >= p.next
}

func (p *pileUps) checked(round int) {
	p.pause = min(max(2*p.pause, troubledRounds), mostPause)
	p.next = round + p.pause
}
