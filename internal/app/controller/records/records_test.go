package records

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

const id = "01ARZ3NDEKTSV4RRFFQ69G5FAV"

func line(t testing.TB, host string, body event.Body) []byte {
	t.Helper()
	text, err := json.Marshal(event.Event{Run: id, Host: host, Body: body})
	require.NoError(t, err)
	return append(text, '\n')
}

func logOf(t testing.TB, h *header, offset int, lines ...[]byte) []byte {
	t.Helper()
	text, err := encode(h, int64(offset), slices.Concat(lines...))
	require.NoError(t, err)
	return []byte(text)
}

func among(hosts ...string) func(string) bool {
	return func(host string) bool { return slices.Contains(hosts, host) }
}

func TestTornAndRepeatedWritesMergeToTheJournal(t *testing.T) {
	one, two, three := line(t, "", event.RunStarted{}), line(t, "", event.Note{Text: "x"}), line(t, "", event.RunDone{})
	whole := slices.Concat(one, two, three)
	start := logOf(t, nil, 0, one, two)
	end := logOf(t, &header{Revision: 2, Meta: journal.Meta{ID: id}, Final: int64(len(whole))}, len(one)+len(two), three)

	a := assembly{id: id}
	a.add(slices.Concat(start[:len(start)-9], end, end), never)
	require.False(t, a.complete())
	text, _ := a.journal()
	events, damaged, err := journal.Read(bytes.NewReader(text))
	require.NoError(t, err)
	require.Len(t, events, 2)
	require.Equal(t, 1, damaged)

	a.add(start, never)
	require.True(t, a.complete())
	text, _ = a.journal()
	require.Equal(t, whole, text)
}

func TestANodeSpeaksOnlyForItsCluster(t *testing.T) {
	undo := func(host string) []byte {
		return line(t, host, event.UndoRegistered{ID: "x", Undo: module.Undo{Host: host}})
	}
	a := assembly{id: id}
	a.add(logOf(t, nil, 0, undo("staging1"), undo("prod1")), among("staging1"))
	_, history := a.journal()
	require.Len(t, history.Pending, 1)
	require.Equal(t, "staging1", history.Pending[0].Undo.Host)

	run := journal.Meta{Command: "apply", Cluster: "prod"}
	require.True(t, credible(run, []string{"prod"}, false))
	require.False(t, credible(run, []string{"staging"}, false))
	require.False(t, credible(run, []string{"prod"}, true), "a lab has no records of real hosts")
}

func TestPlacement(t *testing.T) {
	five := []string{"a", "b", "c", "d", "e"}
	require.Equal(t, []string{"a", "b", "c"}, place(five, never, never))
	require.Equal(t, []string{"b", "d", "e"}, place(five, among("a"), among("c")))
	require.Equal(t, []string{"b", "c"}, place(five[:3], among("a"), never))
	require.Equal(t, []string{"b", "a"}, place(five[:2], among("a"), never))
}

func TestSurveyFindsTheNewestGenerationByEachNodesClock(t *testing.T) {
	s := survey{}
	s.add("a", "1000\n999 70 "+id+"/9.log\n999 0 "+id+"/9.settled\n999 5 ../1.log\n999 5 notes/1.log\n999 0 "+id+"/11.C.log\n")
	s.add("b", "5000\n4980 80 "+id+"/10.B.log\n")
	s.add("c", "1000\n100 60 "+id+"/10.B.log\n")
	require.Equal(t, survey{id: {version: version{10, "B"}, sizes: map[string]int64{"b": 80, "c": 60}, age: 20 * time.Second}}, s)
}

func FuzzWhatNodesSay(f *testing.F) {
	f.Add(logOf(f, &header{Revision: 1, Meta: journal.Meta{ID: id}}, 0, line(f, "a", event.ChangeStarted{})))
	f.Add([]byte("1000\n999 70 " + id + "/2.B.log\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		a, s := assembly{id: id}, survey{}
		a.add(text, never)
		_, history := a.journal()
		require.Empty(t, history.Pending)
		s.add("a", string(text))
		for run, found := range s {
			require.NotContains(t, run+found.version.String(), "/")
		}
	})
}
