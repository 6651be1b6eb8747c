package top

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/gdamore/tcell/v3"

	"fencepost/actors/admin/prose"
	"fencepost/internal/guard"
)

// Top takes over the terminal until the user quits or ctx ends, and asks the console every so often.
func (c *Console) Top(ctx context.Context, every time.Duration) error {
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
	busy, due := false, true // busy: a goroutine has the console, until its answer
	for !m.quit {
		if !busy && (m.confirmed != "" || due && !m.frozen) {
			busy, due = true, false
			c.begin(ctx, m, answers)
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
				m.press(keyName(key))
				due = due || m.rows == nil
			} else if _, broken := event.(*tcell.EventError); broken || !open {
				m.quit = true
			}
		}
	}
	if cancel(); busy {
		<-answers
	}
	return nil
}

// begin sends the confirmed command, or else the query. The answer is a change of the model, for the screen's goroutine.
func (c *Console) begin(ctx context.Context, m *model, answers chan<- func() (again bool)) {
	fail := func(p *guard.Panic) {
		answers <- func() bool {
			m.failed(p)
			return false
		}
	}
	if command := m.confirmed; command != "" {
		m.confirmed, m.message = "", command+" …"
		guard.Go(fail, func() {
			_, err := c.run(ctx, command)
			answers <- func() bool {
				if m.message = command + ": done"; err != nil {
					m.message = command + ": " + err.Error()
				}
				if err != nil && c.conn.IsClosed() {
					m.failed(err)
				}
				return true
			}
		})
		return
	}
	query := m.query()
	guard.Go(fail, func() {
		var tables [][]row
		findings, err := c.findings(ctx)
		if err == nil {
			tables, err = c.show(ctx, query)
		}
		answers <- func() bool {
			if !m.frozen {
				m.findings = findings // They may say why the tables have failed.
			}
			if err != nil {
				m.failed(err)
			} else if m.address = c.conn.Conn().RemoteAddr().String(); query == m.query() && !m.frozen {
				m.answered(time.Now(), tables)
				m.remarks = strings.Join(c.notices, "; ")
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
	for y, l := range m.lines(width, height) {
		screen.PutStrStyled(0, y, prose.Printable(l.text)+strings.Repeat(" ", width), l.style)
	}
	screen.Show()
}
