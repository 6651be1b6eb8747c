package source

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"fencepost/internal/auth/tokens"
)

// kubeExec is a kubeconfig's exec entry: a program that prints a token, such as a cloud provider's credential plugin.
type kubeExec struct {
	APIVersion string `yaml:"apiVersion"`
	Command    string
	Args       []string
	Env        []struct{ Name, Value string }
}

// execTokenCache holds the result of the last run of a kubeconfig's exec program.
type execTokenCache struct {
	mu        sync.Mutex // guards what follows, and is held during a run
	token     string
	err       error
	lastRunAt time.Time
	expires   time.Time // zero: valid until the server refuses the token
}

// execRerunInterval keeps a program that fails, or whose token is refused, from running for each request.
const execRerunInterval = 10 * time.Second

func (p *execTokenCache) get(e *kubeExec) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if over := p.err != nil || !p.expires.IsZero() && time.Until(p.expires) < execRerunInterval; p.lastRunAt.IsZero() || over && time.Since(p.lastRunAt) > execRerunInterval {
		p.token, p.expires, p.err = e.run()
		p.lastRunAt = time.Now()
	}
	return p.token, p.err
}

// invalidate marks the token as expired, so that get runs the program again once execRerunInterval allows it.
func (p *execTokenCache) invalidate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expires = time.Now()
}

func (e *kubeExec) run() (token string, expires time.Time, err error) {
	env := []string{fmt.Sprintf(`KUBERNETES_EXEC_INFO={"kind":"ExecCredential","apiVersion":%q,"spec":{"interactive":false}}`, e.APIVersion)}
	for _, v := range e.Env {
		env = append(env, v.Name+"="+v.Value)
	}
	text, err := tokens.Output("the kubeconfig's exec", append([]string{e.Command}, e.Args...), env...)
	if err != nil {
		return "", expires, err
	}
	var credential struct {
		Status struct {
			Token               string
			ExpirationTimestamp time.Time
		}
	}
	if json.Unmarshal([]byte(text), &credential) != nil || credential.Status.Token == "" {
		return "", expires, errors.New("the kubeconfig's exec did not print an ExecCredential with a token")
	}
	return credential.Status.Token, credential.Status.ExpirationTimestamp, nil
}
