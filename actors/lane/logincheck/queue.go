package logincheck

// queue lets users take turns, so that a user with hundreds of databases does not delay the checks of the others.
type queue struct {
	users  []string
	byUser map[string][]*Check
}

func (q *queue) isEmpty() bool { return len(q.users) == 0 }

func (q *queue) add(k *Check) {
	user := k.login.User
	if q.byUser == nil {
		q.byUser = map[string][]*Check{}
	}
	if len(q.byUser[user]) == 0 {
		q.users = append(q.users, user)
	}
	q.byUser[user] = append(q.byUser[user], k)
}

// take removes and returns the next check, or nil.
func (q *queue) take() *Check {
	if q.isEmpty() {
		return nil
	}
	user := q.users[0]
	checks := q.byUser[user]
	q.users = q.users[1:]
	if len(checks) == 1 {
		delete(q.byUser, user)
	} else {
		q.byUser[user] = checks[1:]
		q.users = append(q.users, user)
	}
	return checks[0]
}
