package logincheck

import "time"

// server has the checks that wait for their turn at one server.
type server struct {
	nextTurn time.Time
	// vainWaitsRepaidAt is when the time that clients have waited in vain will have shrunk to its share.
	vainWaitsRepaidAt time.Time
	// The two queues take turns. In a single queue, a user whose access has been restored could wait behind hundreds of others. If refused
	// users always came first, one of them could keep all others from being checked.
	admitted, refused queue
	lastWasRefused    bool
}

func (s *server) mayMakeClientsWait(now time.Time) bool {
	return s.vainWaitsRepaidAt.Sub(now) < vainWaitShare*maxVainWait
}

func (s *server) noteVainWait(now time.Time, waited time.Duration) {
	s.vainWaitsRepaidAt = now.Add(max(s.vainWaitsRepaidAt.Sub(now), 0) + vainWaitShare*max(waited, 0))
}

// add queues a check, and estimates how many others will run before it.
func (s *server) add(k *Check) (ahead int) {
	own, other := &s.admitted, &s.refused
	if k.record.refusal != nil {
		own, other = other, own
	}
	ahead = own.add(k)
	return ahead + min(ahead+1, other.length)
}

// take returns the next check, or nil.
func (s *server) take() *Check {
	s.lastWasRefused = s.refused.length > 0 && (!s.lastWasRefused || s.admitted.length == 0)
	if s.lastWasRefused {
		return s.refused.take()
	}
	return s.admitted.take()
}

// queue lets users take turns, so that a user with hundreds of databases does not delay the checks of the others.
type queue struct {
	users  []string
	byUser map[string][]*Check
	length int
}

// add queues a check, and estimates how many others of this queue will run before it.
func (q *queue) add(k *Check) (ahead int) {
	user := k.login.User
	if q.byUser == nil {
		q.byUser = map[string][]*Check{}
	}
	if len(q.byUser[user]) == 0 {
		q.users = append(q.users, user)
	}
	q.byUser[user] = append(q.byUser[user], k)
	q.length++
	return min(len(q.users)*len(q.byUser[user]), q.length) - 1
}

// take returns the next check, or nil.
func (q *queue) take() *Check {
	if q.length == 0 {
		return nil
	}
	user := q.users[0]
	checks := q.byUser[user]
	q.users = q.users[1:]
	q.length--
	if len(checks) == 1 {
		delete(q.byUser, user)
	} else {
		q.byUser[user] = checks[1:]
		q.users = append(q.users, user)
	}
	return checks[0]
}
