package engine_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

// story is a run over its processes, with the person who answers its questions.
type story struct {
	t *testing.T
	f *fleet
	// edit shapes the block. answer is given an hour after a question was first asked; nil is yes.
	edit   func(*engine.Rolling)
	answer error

	mu        sync.Mutex
	events    []event.Event
	questions []string // the hosts that each would release
	askedAt   map[int]time.Time
}

func newStory(t *testing.T, hosts int, edit func(*engine.Rolling)) *story {
	return &story{t: t, f: newTurns(hosts), edit: edit, askedAt: map[int]time.Time{}}
}

// life is how one process of a story begins and ends.
type life struct {
	// cutAfter is the number of its events after which it is killed, or shut down if orderly; 0 is never.
	cutAfter int
	orderly  bool
	// person says that somebody resumes it, and no timer.
	person bool
	owed   []event.Obligation
}

// tape is the journal of one process.
type tape struct {
	*story
	life
	process
	shutdown chan struct{}
	kill     context.CancelFunc
}

func (p *tape) Handle(_ context.Context, e event.Event) error {
	if p.dead.Load() {
		return errDead
	}
	if _, noise := e.Body.(event.CommandRan); noise {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.events = append(p.events, e)
	switch p.seen++; {
	case p.seen != p.cutAfter:
	case p.orderly:
		close(p.shutdown)
	default:
		p.dead.Store(true)
		p.kill()
	}
	return nil
}

func (*tape) Close() error { return nil }

func (s *story) consent(ctx context.Context, p engine.PausePoint) (string, error) {
	s.mu.Lock()
	if _, known := s.askedAt[p.Number]; !known {
		s.askedAt[p.Number], s.questions = time.Now(), append(s.questions, strings.Join(p.Releases, "+"))
	}
	answerAt := s.askedAt[p.Number].Add(time.Hour)
	s.mu.Unlock()
	if err := engine.SystemClock().Sleep(ctx, time.Until(answerAt)); err != nil {
		return "", err
	}
	return "ann", s.answer
}

func (s *story) live(l life) error {
	ctx, kill := context.WithCancel(s.t.Context())
	defer kill()
	p := &tape{story: s, life: l, shutdown: make(chan struct{}), kill: kill}
	cfg := engine.Config{
		RunID: "01RUN", FinishBegun: !l.person, Shutdown: p.shutdown, Parallelism: 1,
		Bus: event.NewBus(event.BusConfig{Run: "01RUN", Sinks: []event.Sink{p}}),
		Consent: func(ctx context.Context, at engine.PausePoint) (string, error) {
			if p.dead.Load() && !slices.ContainsFunc(s.events, func(e event.Event) bool {
				q, is := e.Body.(event.Paused)
				return is && q.Number == at.Number
			}) {
				return "", errDead
			}
			return s.consent(ctx, at)
		},
		Dial: func(ctx context.Context, h inventory.Host) (transport.Conn, error) {
			c, err := s.f.dial(ctx, h)
			return mortal{c, &p.process}, err
		},
	}
	if len(s.events) > 0 {
		cfg.Past = new(s.history())
	}
	e := engine.New(cfg)
	defer func() { _ = e.Close() }()
	rb := s.f.runbook(s.f.upgrade(nil, s.edit))
	plan, problems := e.Plan(ctx, rb)
	if problems.HasErrors() {
		e.Abandon(ctx, "it could not be planned")
		return problems
	}
	if l.owed != nil {
		require.NoError(s.t, e.Owe(ctx, event.Inherited{From: "00RUN", Terms: l.owed}))
	}
	_, err := e.Apply(ctx, rb, plan)
	return err
}

func (s *story) history() event.History { return event.Fold(s.events) }

// outcome is what must not depend on a cut.
func (s *story) outcome(began time.Time) string {
	var worked []string
	for _, name := range s.f.names {
		for _, key := range []string{"work", "checked", "out"} {
			if slices.Contains(s.f.turns(), name+" "+key+"=1") {
				worked = append(worked, name+" "+key)
			}
		}
	}
	status := s.history().Status
	if status == event.OK { // the last process had nothing left to do
		status = event.Changed
	}
	return fmt.Sprintf("%s after %s; asked %v; %v", status, time.Since(began).Round(10*time.Minute), s.questions, worked)
}

func TestScenarioARunKeepsItsTermsWhereverItIsCut(t *testing.T) {
	between := []engine.Step{task("check", kv{Key: "checked", Value: "1"}, func(t *engine.Task) { t.Aside = true })}
	for name, tt := range map[string]struct {
		block  engine.Rolling
		answer error
		want   string
	}{
		"after_first": {
			block: engine.Rolling{Pause: engine.AfterFirst, Soak: 20 * time.Minute, Between: between},
			want:  "changed after 1h40m0s; asked [h01+h02]; [h00 work h00 checked h00 out h01 work h01 checked h01 out h02 work h02 out]",
		},
		"before_node": {
			block: engine.Rolling{Pause: engine.BeforeHost},
			want:  "changed after 3h0m0s; asked [h00 h01 h02]; [h00 work h00 out h01 work h01 out h02 work h02 out]",
		},
		"rejected": {
			block: engine.Rolling{Pause: engine.AfterFirst}, answer: &engine.RejectedError{By: "ann"},
			want: "failed after 1h0m0s; asked [h01+h02]; [h00 work h00 out]",
		},
		"no answer": {
			block: engine.Rolling{Pause: engine.AfterFirst, PauseLimit: 30 * time.Minute},
			want:  "failed after 30m0s; asked [h01+h02]; [h00 work h00 out]",
		},
		"stop_after": {
			block: engine.Rolling{Soak: 20 * time.Minute, StopAfter: 30 * time.Minute},
			want:  "deferred after 40m0s; asked []; [h00 work h00 out h01 work h01 out]",
		},
	} {
		edit := func(b *engine.Rolling) {
			tt.block.Name, tt.block.Over, tt.block.Steps = b.Name, b.Over, b.Steps
			*b = tt.block
		}
		for _, orderly := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " orderly ", orderly), func(t *testing.T) {
				for cut, events := 0, 1; cut < events; cut++ {
					synctest.Test(t, func(t *testing.T) {
						s, began := newStory(t, 3, edit), time.Now()
						s.answer = tt.answer
						if _ = s.live(life{cutAfter: cut, orderly: orderly}); cut == 0 {
							events = len(s.events)
						}
						at := s.events[max(cut-1, 0)]
						if !s.history().Ended {
							<-time.After(2 * time.Minute)
							_ = s.live(life{})
						}
						require.Equal(t, tt.want, s.outcome(began), "cut after event %d, %s %s", cut, at.Body.Kind(), at.Host)
					})
				}
			})
		}
	}
}

func TestARejectionHoldsUntilAPersonLiftsIt(t *testing.T) {
	pause := func(p engine.Pause) func(*engine.Rolling) { return func(b *engine.Rolling) { b.Pause = p } }
	for name, tt := range map[string]struct {
		pause        engine.Pause
		person, anew bool
		asked        int
	}{
		"a resume asks again":                   {pause: engine.AfterFirst, person: true, asked: 1},
		"a resume without the pause lifts it":   {pause: engine.NeverPause, person: true},
		"the next firing asks before any host":  {pause: engine.AfterFirst, anew: true, asked: 1},
		"a firing without the pause still asks": {pause: engine.NeverPause, anew: true, asked: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStory(t, 3, pause(engine.AfterFirst))
				s.answer = &engine.RejectedError{By: "ann"}
				require.ErrorContains(t, s.live(life{}), "h01 was not started: rejected by ann")
				next := life{person: tt.person}
				if tt.anew {
					next.owed, s.events, s.askedAt = s.history().Terms.Owed(), nil, map[int]time.Time{}
				}
				s.edit, s.answer, s.questions = pause(tt.pause), nil, nil
				before := len(s.events)
				require.NoError(t, s.live(next))
				require.Len(t, s.questions, tt.asked)
				first := slices.IndexFunc(s.events[before:], func(e event.Event) bool {
					return e.Body.Kind() == "paused" || e.Body.Kind() == "node_started"
				})
				if q, _ := s.events[before+first].Body.(event.Paused); tt.asked > 0 {
					require.Equal(t, "an approval is needed before h01, h02; approving overrides the rejection by ann", q.Reason)
				}
				require.Empty(t, s.history().Terms.Owed())
			})
		})
	}
}

func TestTheNextRunOwesWhatThisOneDid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStory(t, 2, func(b *engine.Rolling) { b.Pause, b.Soak = engine.AfterFirst, 5*time.Hour })
		first := newStory(t, 2, s.edit)
		require.NoError(t, first.live(life{}))
		soak := slices.IndexFunc(first.events, func(e event.Event) bool { return e.Body.Kind() == "waiting" })
		began := time.Now()
		require.Error(t, s.live(life{cutAfter: soak + 1}))
		<-time.After(2 * time.Hour)

		owed := s.history().Terms.Owed()
		s.events = nil
		require.NoError(t, s.live(life{owed: owed}))
		require.Equal(t, "changed after 6h0m0s; asked [h01]; [h00 work h00 out h01 work h01 out]", s.outcome(began))
	})
}
