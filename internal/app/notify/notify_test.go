package notify_test

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type box struct {
	mu       sync.Mutex
	sent     []string
	troubles []string
	err      error
}

func (b *box) send(_ context.Context, url secret.String, title, body string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sent = append(b.sent, url.Reveal()+" | "+title+" | "+strings.ReplaceAll(body, "\n", " / "))
	return b.err
}

func (b *box) trouble(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.troubles = append(b.troubles, text)
}

// outbox keeps its messages in memory. Targets are named after their URLs.
func (b *box) outbox(targets ...notify.Target) *notify.Outbox {
	for i := range targets {
		targets[i].Name = cmp.Or(targets[i].Name, targets[i].URL.Reveal())
	}
	return &notify.Outbox{Targets: targets, Send: b.send, Trouble: b.trouble, Now: time.Now, Owner: "ann"}
}

func story(t *testing.T, s *notify.Sink, done event.RunDone) {
	t.Helper()
	for _, body := range []event.Body{
		event.RunStarted{Runbook: "weekly", Cluster: "lab", Tasks: 6, Hosts: []string{"pve1", "pve2"}},
		event.Paused{Reason: "waiting for the hours"},
		event.Paused{Reason: "an approval is needed before pve2", Answer: "pxrun approve 01RUN"},
		done,
	} {
		require.NoError(t, s.Handle(t.Context(), event.Event{Run: "01RUN", Body: body}))
	}
	require.NoError(t, s.Close())
}

func TestEveryoneIsToldOfWhatHeAskedFor(t *testing.T) {
	b := &box{}
	s := notify.New(notify.Options{Outbox: b.outbox(
		notify.Target{Name: "team", URL: secret.New("a://"), On: []string{"started", "paused", "failed"}},
		notify.Target{Name: "boss", URL: secret.New("b://"), On: []string{"failed", "leftover", "changed"}},
	)})
	story(t, s, event.RunDone{Status: event.Failed, Summary: event.Summary{
		Steps: []event.StepSummary{{Step: "weekly/evacuate", Hosts: []event.HostSummary{{Host: "pve2", Done: []string{"x"}, Error: "no room\nmore"}}}},
		Left:  []module.Undo{{Host: "pve1", Summary: "disable maintenance mode on pve2"}},
	}})
	slices.Sort(b.sent)
	failed := "pxrun: weekly on lab failed at pve2: temporary changes are in place; "
	require.Len(t, b.sent, 4)
	for i, want := range []string{
		"a:// | " + failed,
		"a:// | pxrun: weekly on lab is waiting: an approval is needed before pve2 | The run is waiting: an approval is needed before pve2. To approve: pxrun approve 01RUN",
		"a:// | pxrun: weekly on lab started | 6 tasks on pve1, pve2.",
		"b:// | " + failed,
	} {
		require.Contains(t, b.sent[i], want)
	}
	require.Empty(t, b.troubles)
}

func TestARunThatWorksAgainIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &box{err: errors.New("503")}
		team := notify.Target{Name: "team", URL: secret.New("a://"), On: []string{"recovered"}}
		s := notify.New(notify.Options{Outbox: b.outbox(team), Run: notify.Run{FailedBefore: true}})
		story(t, s, event.RunDone{Status: event.Changed})
		require.Len(t, b.sent, 3, "attempts")
		require.Contains(t, b.sent[0], "weekly on lab works again")
		require.Equal(t, []string{`notify "team": the message (recovered) was not sent: 503. It stays in the outbox`}, b.troubles)
	})
}

// A webhook gets the message; an address that nobody serves is an error without the address, which may hold a token.
func TestSend(t *testing.T) {
	var got string
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		text := make([]byte, 4096)
		n, _ := r.Body.Read(text)
		got = string(text[:n])
	}))
	url := "generic+" + server.URL + "/hook?template=json"
	require.NoError(t, notify.Send(t.Context(), secret.New(url), "a title", "a body"))
	require.Contains(t, got, "a body")
	require.NoError(t, notify.Send(t.Context(), secret.New("generic+"+server.URL+"/hook"), "a title", "a body"))
	require.Equal(t, "a title\na body", got, "without a template the text is all that arrives")
	server.Close()
	err := notify.Send(t.Context(), secret.New(url), "a title", "a body")
	require.Error(t, err)
	require.NotContains(t, err.Error(), url)
	require.NotContains(t, err.Error(), "/hook", "the path may be a token")
	require.ErrorContains(t, notify.Send(t.Context(), secret.New("nonsense"), "a", "b"), "must start with a service's scheme")
}

func TestADeferredRunIsReportedToWhoAsksOrElseWithFailures(t *testing.T) {
	for on, to := range map[string]string{"deferred": "chat", "done": "pager"} {
		b := &box{}
		story(t, notify.New(notify.Options{Outbox: b.outbox(
			notify.Target{URL: secret.New("pager"), On: []string{"failed"}}, notify.Target{URL: secret.New("chat"), On: []string{on}},
		)}), event.RunDone{Status: event.Deferred, Reason: "2 left"})
		require.Len(t, b.sent, 2)
		all := strings.Join(b.sent, "\n")
		require.Regexp(t, "(?m)^pager . pxrun: weekly on lab is waiting", all)
		require.Regexp(t, "(?m)^"+to+" . pxrun: weekly on lab deferred.*2 left / .*: pxrun resume 01RUN / ", all)
	}
}

func TestAFailedReleaseNamesItsRunAndItsReason(t *testing.T) {
	b := &box{}
	s := notify.New(notify.Options{Run: notify.Run{Command: "release", Runbook: "release", Cluster: "lab"}, Outbox: b.outbox(notify.Target{URL: secret.New("a"), On: []string{"failed"}})})
	why := &module.Refusal{Host: "pve3", Gate: "release", Saw: "no quorum", Want: "quorum"}
	require.NoError(t, s.Handle(t.Context(), event.Event{Run: "01RUN", Body: event.RunDone{Status: event.Failed, Reason: why.Error()}}))
	require.NoError(t, s.Close())
	require.Len(t, b.sent, 1)
	require.Regexp(t, "pxrun: release on lab failed.*pve3: refused: release: no quorum / .*: pxrun release / .*pxrun runs show 01RUN", b.sent[0])
}
