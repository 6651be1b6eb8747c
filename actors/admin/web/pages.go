package web

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/web/page"
	"fencepost/actors/shard/story"
	"fencepost/internal/querystats"
)

const (
	frameEvery  = 2 * time.Second
	maxWatchers = 64
	// Rows of the first page, and of /pools.
	livePools, liveStories, listedPools = 25, 20, 2000

	contentPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'"
)

// frames is the update of the status page that all watchers share.
type frames struct {
	watchers atomic.Int32
	mu       sync.Mutex // guards what follows; held while any page is gathered, so that the loops get one question at a time

	bare, withTexts frame
}

type frame struct {
	at    time.Time
	event []byte
}

func (s *Server) routePages(mux *http.ServeMux) {
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Accept"), "text/html") {
			s.servePlainTextStatus(w, r)
			return
		}
		s.render(w, "status", s.gatherFirst(r))
	})
	mux.HandleFunc("GET /pools", func(w http.ResponseWriter, r *http.Request) { s.render(w, "pools", s.gather(r, listedPools)) })
	mux.Handle("GET /holders", s.listPageHandler("holders", "Holders", maxListedHolders, s.addHoldersToPage))
	mux.Handle("GET /queries", s.listPageHandler("queries", "Queries", 2*querystats.MaxShapes, s.addQueriesToPage))
	mux.HandleFunc("GET /failovers/{id}", s.failover)
	mux.HandleFunc("GET /debug/survey", s.serveSnapshotJSON)
	mux.HandleFunc("GET /events", s.events)
	mux.Handle("GET /assets/{file}", http.StripPrefix("/assets", http.FileServerFS(page.Assets)))
}

func (s *Server) gatherFirst(r *http.Request) *page.Status {
	s.frames.mu.Lock()
	defer s.frames.mu.Unlock()
	return s.collectHomePage(r.Context(), isLoggedIn(r))
}

func (s *Server) gather(r *http.Request, mostPools int) *page.Status {
	s.frames.mu.Lock()
	defer s.frames.mu.Unlock()
	return s.collectStatus(r.Context(), mostPools, isLoggedIn(r))
}

func (s *Server) render(w http.ResponseWriter, name string, st *page.Status) {
	body, err := page.Render(name, st)
	if err != nil {
		plain(w, http.StatusInternalServerError, err.Error()+"\n")
		return
	}
	w.Header().Set("Content-Security-Policy", contentPolicy)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = w.Write(body)
}

func (s *Server) failover(w http.ResponseWriter, r *http.Request) {
	id, picture := strings.CutSuffix(r.PathValue("id"), ".svg")
	st := s.gather(r, 0)
	switch i := slices.IndexFunc(st.Stories, func(s story.Story) bool { return s.ID == id }); {
	case i < 0:
		plain(w, http.StatusNotFound, "This process has no such failover. Each member keeps the last 20 failovers of each shard until it exits.\n")
	case picture:
		w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'")
		w.Header().Set("Content-Type", "image/svg+xml")
		_, _ = w.Write(page.Picture(st.Stories[i], s.Name, st.At))
	default:
		st.Root, st.Headline, st.Stories = "../", humanize.FailoverTitle(st.Stories[i]), st.Stories[i:]
		s.render(w, "failover", st)
	}
}

// events sends updates until the reader leaves or loses its access, or the server stops.
func (s *Server) events(w http.ResponseWriter, r *http.Request) {
	defer s.frames.watchers.Add(-1)
	if s.frames.watchers.Add(1) > maxWatchers {
		plain(w, http.StatusServiceUnavailable, "too many pages are open\n")
		return
	}
	s.spare(connOf(r), true)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // for nginx
	control := http.NewResponseController(w)
	for s.keepsAccess(r) {
		event, next, err := s.frame(isLoggedIn(r))
		if err != nil {
			return // the page itself shows the error
		}
		_ = control.SetWriteDeadline(time.Now().Add(5 * frameEvery))
		if _, err := w.Write(event); err != nil || control.Flush() != nil {
			return
		}
		select {
		case <-time.After(time.Until(next)):
		case <-r.Context().Done():
			return
		}
	}
}

// keepsAccess reports whether the present settings still give a long request the access with which it began.
func (s *Server) keepsAccess(r *http.Request) bool {
	if isLoggedIn(r) {
		return s.checkLogin(r) == http.StatusOK
	}
	return s.servesWithoutLogin(r)
}

// frame returns the present update, and when the next one is due.
func (s *Server) frame(texts bool) (event []byte, next time.Time, err error) {
	s.frames.mu.Lock()
	defer s.frames.mu.Unlock()
	f := &s.frames.bare
	if texts {
		f = &s.frames.withTexts
	}
	if time.Since(f.at) >= frameEvery {
		body, err := page.Render("live", s.collectHomePage(context.Background(), texts))
		if err != nil {
			return nil, time.Time{}, err
		}
		f.at, f.event = time.Now(), make([]byte, 0, len(body)+len(body)/8)
		for line := range bytes.SplitSeq(bytes.ReplaceAll(body, []byte("\r"), nil), []byte("\n")) { // a name with \r would end a line too
			f.event = append(append(append(f.event, "data: "...), line...), '\n')
		}
		f.event = append(f.event, '\n')
	}
	return f.event, f.at.Add(frameEvery), nil
}
