package notify_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

// site has a shared box, and the services pager and chat.
type site struct {
	t *testing.T

	mu       sync.Mutex
	shared   outbox.Box
	cutOff   bool
	refuse   func(to, subject string) error // may be nil
	attempts int
	got      []string
}

func inSite(t *testing.T, test func(t *testing.T, s *site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, &site{t: t}) })
}

func down(block string) func(string, string) error {
	return func(to, _ string) error {
		if to == block {
			return errors.New("503")
		}
		return nil
	}
}

// machine gives the outbox of each new process on one machine.
func (s *site) machine(owner string) func() *notify.Outbox {
	file := filepath.Join(s.t.TempDir(), "outbox", "prod.json")
	return func() *notify.Outbox {
		return &notify.Outbox{
			Owner: owner, Now: time.Now, File: file, Trouble: func(string) {}, Send: s.send, Shared: s.update,
			Targets: []notify.Target{
				{Name: "pager", URL: secret.New("token@pager"), On: []string{"started", "paused", "failed", "done"}},
				{Name: "chat", URL: secret.New("token@chat"), On: []string{"digest"}},
			},
		}
	}
}

func (s *site) update(_ context.Context, change func(*outbox.Box, time.Time)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cutOff {
		return errors.New("no route")
	}
	change(&s.shared, time.Now())
	return nil
}

func (s *site) send(_ context.Context, url secret.String, subject, _ string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	to := strings.TrimPrefix(url.Reveal(), "token@")
	if s.attempts++; s.refuse != nil {
		if err := s.refuse(to, subject); err != nil {
			return err
		}
	}
	s.got = append(s.got, to+": "+strings.TrimPrefix(subject, "pxrun: "))
	return nil
}

// page posts messages for the pager, and tries to send them.
func (s *site) page(o *notify.Outbox, subjects ...string) {
	for _, subject := range subjects {
		o.Post(o.Items(notify.Message{ID: subject, Subject: subject}, o.Targets[:1])...)
	}
	o.Flush(s.t.Context())
}

// tick does what the timer does for a time.
func (s *site) tick(process func() *notify.Outbox, every, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		<-time.After(every)
		if o := process(); o.Due() {
			o.Flush(s.t.Context())
		}
	}
}

func TestMessagesWaitUntilTheServiceIsBackAndArriveOnceInOrder(t *testing.T) {
	for _, cutOff := range []bool{false, true} {
		inSite(t, func(t *testing.T, s *site) {
			ann := s.machine("ann")
			s.cutOff, s.refuse = cutOff, down("pager")
			s.page(ann(), "one", "two", "three")
			s.tick(ann, time.Minute, 5*time.Minute)
			require.Len(t, ann().Waiting(s.shared), 3)
			stored, err := os.ReadFile(ann().File)
			require.NoError(t, err)
			require.NotContains(t, fmt.Sprint(string(stored), s.shared), "token")

			s.refuse = nil
			s.tick(ann, time.Minute, 5*time.Minute)
			s.cutOff = false
			s.page(ann(), "two")
			require.Equal(t, []string{"pager: one", "pager: two", "pager: three"}, s.got)
			require.NoFileExists(t, ann().File)
		})
	}
}

func TestAnotherControllerDeliversWhatOneCouldNot(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		ann, bob := s.machine("ann"), s.machine("bob")
		s.refuse = down("pager")
		s.page(ann(), "one")
		s.refuse = nil
		s.page(bob())
		s.tick(ann, time.Minute, 5*time.Minute)
		require.Equal(t, []string{"pager: one"}, s.got)
	})
}

func TestAnotherURLGetsAMessageOnlyFromItsOwnSiteOrIfItIsAbandoned(t *testing.T) {
	withURL := func(process func() *notify.Outbox, to string) func() *notify.Outbox {
		return func() *notify.Outbox {
			o := process()
			o.Targets[0].URL = secret.New("token@" + to)
			return o
		}
	}
	for _, end := range []string{"pager", "corrected", "other"} {
		inSite(t, func(t *testing.T, s *site) {
			ann, bob := s.machine("ann"), withURL(s.machine("bob"), "other")
			s.refuse = down("pager")
			s.page(ann(), "one")
			s.page(bob(), "two")
			for range 60 {
				s.tick(ann, time.Minute, time.Minute)
				s.page(bob())
			}
			s.got = slices.DeleteFunc(s.got, func(m string) bool { return strings.HasPrefix(m, "chat") })
			require.Equal(t, []string{"other: two"}, s.got)

			s.refuse = nil
			s.tick(map[string]func() *notify.Outbox{"pager": ann, "corrected": withURL(ann, end), "other": bob}[end], time.Minute, time.Hour)
			require.Equal(t, []string{"other: two", end + ": one"}, s.got)
		})
	}
}

func TestAMessageThatItsServiceRefusesBlocksNoOther(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.refuse = func(_, subject string) error {
			if strings.HasPrefix(subject, "long") {
				return errors.New("413")
			}
			return nil
		}
		s.page(s.machine("ann")(), "long 1", "long 2", "three", "four")
		require.ElementsMatch(t, []string{"pager: three", "pager: four"}, s.got)
	})
}

func TestScenarioABlockThatStaysBrokenIsReportedDailyAndItsMessagesDoNotPileUp(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		ann := s.machine("ann")
		s.refuse = down("pager")
		for i := range 40 {
			s.page(ann(), fmt.Sprint(i))
		}
		require.Len(t, ann().Waiting(s.shared), 30)
		s.tick(ann, time.Minute, 20*time.Minute)
		require.Equal(t, []string{"chat: cannot deliver messages to pager, check the service and its URL"}, s.got)
		s.tick(ann, 6*time.Hour, 8*24*time.Hour)
		require.Len(t, s.got, 7)
		require.Empty(t, s.shared.Waiting)
		require.NoFileExists(t, ann().File)
	})
}

func TestNoControllerSendsDuringThePauseThatAServiceAsksFor(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		ann, bob := s.machine("ann"), s.machine("bob")
		s.refuse = func(string, string) error { return errors.New("429 Too Many Requests (retry after 5m0s)") }
		s.page(ann(), "one", "two")
		s.refuse = nil
		s.page(bob())
		s.tick(bob, time.Minute, 4*time.Minute)
		require.Equal(t, 1, s.attempts)
		s.tick(bob, time.Minute, time.Minute)
		require.Len(t, s.got, 2)
	})
}

func TestRetryAfterReachesTheError(t *testing.T) {
	for header, want := range map[string]string{
		"120": `\(retry after 2m\)`, time.Now().Add(90 * time.Minute).UTC().Format(http.TimeFormat): `\(retry after 1h`, "soon": "Requests$",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", header)
			w.WriteHeader(http.StatusTooManyRequests)
		}))
		err := notify.Send(t.Context(), secret.New("generic+"+server.URL), "a", "b")
		server.Close()
		require.Regexp(t, want, err)
	}
}

func TestWithoutAStateFolderAndAClusterAMessageIsStillSent(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		o := s.machine("ann")()
		require.NoError(t, os.WriteFile(filepath.Dir(o.File), nil, 0o600))
		s.cutOff = true
		s.page(o, "one")
		require.Equal(t, []string{"pager: one"}, s.got)
	})
}

var (
	question = event.Paused{Block: "nodes", Reason: "approve pve2", Answer: "pxrun approve"}
	answer   = event.Continued{Block: "nodes"}
)

func TestAQuestionIsNotSentOnceItIsAnsweredOrOver(t *testing.T) {
	for name, bodies := range map[string][]event.Body{
		"answered": {question, answer}, "run over": {question, event.RunDone{Status: event.Cancelled}},
		"expired": {event.Paused{Answer: "pxrun approve", Until: time.Date(2000, 1, 1, 0, 0, 10, 0, time.UTC)}},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				ann := s.machine("ann")
				s.refuse = down("pager")
				play(t, notify.Options{Outbox: ann()}, attempt(bodies...))
				s.refuse = nil
				s.tick(ann, time.Minute, 5*time.Minute)
				require.Equal(t, []string{"pager: weekly on prod started"}, s.got)
			})
		})
	}
}

// A controller is cut off after each event, with its messages delivered or not, and another one goes on.
func TestScenarioATakeoverDeliversWhatIsOwedAndNothingTwice(t *testing.T) {
	events := attempt(event.ChangeStarted{}, question, answer, event.ChangeStarted{}, event.RunDone{Status: event.Changed})
	night := notify.Run{Schedule: "night"}
	for cut := 1; cut <= len(events); cut++ {
		for _, delivered := range []bool{true, false} {
			inSite(t, func(t *testing.T, s *site) {
				want := []string{"pager: weekly on prod started", "pager: weekly on prod is waiting: approve pve2", "pager: weekly on prod succeeded"}
				if delivered {
					play(t, notify.Options{Outbox: s.machine("ann")(), Run: night}, events[:cut])
				} else if cut > 3 { // it was answered without the message
					want = []string{want[0], want[2]}
				}
				bob, resumed := s.machine("bob")(), night
				resumed.Past = events[:cut]
				if cut == len(events) {
					bob.Post(bob.Replay(resumed)...)
					bob.Flush(t.Context())
				} else {
					next := cut
					if cut == 3 { // the open question is asked again
						next--
					}
					play(t, notify.Options{Outbox: bob, Run: resumed}, append(attempt(), events[next:]...))
				}
				require.Equal(t, want, s.got, "cut after %d events, delivered: %t", cut, delivered)
			})
		}
	}
}

func TestAQuestionThatAResumeRepeatsIsSentOnlyIfItWasNotDelivered(t *testing.T) {
	for _, delivered := range []bool{true, false} {
		inSite(t, func(t *testing.T, s *site) {
			first, again := attempt(question, event.RunDone{Status: event.Cancelled}), question
			again.Again = true
			if !delivered {
				s.refuse = down("pager")
			}
			play(t, notify.Options{Outbox: s.machine("ann")()}, first)
			s.refuse = nil
			play(t, notify.Options{Outbox: s.machine("bob")(), Run: notify.Run{Past: first}}, attempt(again))
			require.Equal(t, 1, strings.Count(fmt.Sprint(s.got), "is waiting"), "delivered: %t", delivered)
		})
	}
}

func TestAQuestionThatIsAnsweredOnItsWayIsNotOvertaken(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		o := s.machine("ann")()
		o.Send = func(ctx context.Context, url secret.String, subject, body string) error {
			if strings.Contains(subject, "is waiting") {
				<-time.After(time.Second)
			}
			return s.send(ctx, url, subject, body)
		}
		sink := notify.New(notify.Options{Outbox: o, Run: notify.Run{Schedule: "night"}})
		for _, e := range attempt(question, answer, event.RunDone{Status: event.OK}) {
			require.NoError(t, sink.Handle(t.Context(), e))
			synctest.Wait()
		}
		require.NoError(t, sink.Close())
		require.Len(t, s.got, 2)
		require.Contains(t, s.got[0], "is waiting")
	})
}

func TestAMessageOnItsWayToTheSharedBoxIsNotAlsoSentFromHere(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		o := s.machine("ann")()
		o.Shared = func(ctx context.Context, change func(*outbox.Box, time.Time)) error {
			<-time.After(time.Second)
			return s.update(ctx, change)
		}
		o.Send = func(ctx context.Context, url secret.String, subject, body string) error {
			<-time.After(3 * time.Second)
			return s.send(ctx, url, subject, body)
		}
		var sharing sync.WaitGroup
		sharing.Go(func() { s.page(o, "one") })
		synctest.Wait()
		sink := notify.New(notify.Options{Outbox: o}) // of a run that shares nothing, and finds a message due
		sharing.Wait()
		require.NoError(t, sink.Close())
		require.Equal(t, []string{"pager: one"}, s.got)
	})
}
