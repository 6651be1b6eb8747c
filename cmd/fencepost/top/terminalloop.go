package top

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/gdamore/tcell/v3"

	"fencepost/actors/admin/humanize"
	"fencepost/internal/guard"
)

// RunDashboard takes over the terminal until the user quits or ctx ends. It queries the console at the given interval.
func (c *ConsoleClient) RunDashboard(ctx context.Context, every time.Duration) error {
	screen, err := tcell.NewScreen()
	if err == nil {
		err = screen.Init()
	}
	if err != nil {
		return fmt.Errorf("top needs a terminal: %w", err)
	}
	defer screen.Fini()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m := &model{address: c.conn.Conn().RemoteAddr().String()}
	answers, tick := make(chan func() (again bool), 1), time.Tick(every)
	busy, due := false, true // While busy, a goroutine owns the console connection until it answers.
	for !m.quit {
		if !busy && (m.confirmedCommand != "" || due && !m.frozen) {
			busy, due = true, false
			c.startNextRequest(ctx, m, answers)
		}
		draw(screen, m)
		select {
		case <-ctx.Done():
			m.quit = true
		case <-tick:
			due = true
		case apply := <-answers:
			busy, due = false, apply() || due
		case event, open := <-screen.EventQ():
			if key, ok := event.(*tcell.EventKey); ok && key.Pressed() {
				m.handleKey(keyName(key))
				due = due || m.rows == nil
			} else if _, broken := event.(*tcell.EventError); broken || !open {
				m.quit = true
			}
		}
	}
	cancel()
	if busy {
		<-answers
	}
	return nil
}

// startNextRequest sends the confirmed command on a new goroutine, or the refresh query if there is no command. That goroutine puts a
// function on the channel answers, which the screen's goroutine calls to update the model. The function returns true if a refresh should
// follow at once.
func (c *ConsoleClient) startNextRequest(ctx context.Context, m *model, answers chan<- func() (again bool)) {
	fail := func(p *guard.Panic) {
		answers <- func() bool {
			m.clearAfterError(p)
			return false
		}
	}
	if command := m.confirmedCommand; command != "" {
		m.confirmedCommand = ""
		m.message = command + " …"
		guard.Go(fail, func() {
			_, err := c.exec(ctx, command)
			answers <- func() bool {
				m.message = command + ": done"
				if err != nil {
					m.message = command + ": " + err.Error()
				}
				if err != nil && c.conn.IsClosed() {
					m.clearAfterError(err)
				}
				return true
			}
		})
		return
	}
	query := m.refreshSQL()
	guard.Go(fail, func() {
		var tables [][]row
		findings, err := c.fetchFindings(ctx)
		if err == nil {
			tables, err = c.queryWithReconnect(ctx, query)
		}
		answers <- func() bool {
			if !m.frozen {
				m.findings = findings // The findings may explain why the query for the tables has failed.
			}
			if err != nil {
				m.clearAfterError(err)
				return false
			}
			m.address = c.conn.Conn().RemoteAddr().String()
			if query == m.refreshSQL() && !m.frozen {
				m.applyResults(time.Now(), tables)
				m.notices = strings.Join(c.notices, "; ")
			}
			return false
		}
	})
}

func keyName(k *tcell.EventKey) string {
	if k.Key() == tcell.KeyRune && k.Modifiers()&^tcell.ModShift == 0 {
		return k.Str()
	}
	return k.Name()
}

func draw(screen tcell.Screen, m *model) {
	width, height := screen.Size()
	for y, l := range m.renderScreen(width, height) {
		screen.PutStrStyled(0, y, humanize.ReplaceUnprintableWithSpaces(l.text)+strings.Repeat(" ", width), l.style)
	}
	screen.Show()
}
