package replay

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheHistoryOfAWaitDropsWhatItCannotKeep(t *testing.T) {
	for _, value := range []string{"", strings.Repeat("x", maxHistorySize)} {
		var w Wait
		for _, result := range []string{"first", value, "last"} {
			w.addToHistory([]pendingEntry{{Entry: Entry{Kind: Read, Value: result}, private: true}})
		}
		require.True(t, w.history.Incomplete)
		require.True(t, w.history.Private)
		require.Len(t, w.history.Attempts, 1)
		require.Equal(t, "last", w.history.Attempts[0].Results[0].Value)
	}
}

func storedWait(t *testing.T) (entries []Entry) {
	t.Helper()
	const stored = `[{"kind":"read","key":"29ed2c37f8bf1230a2d001a007d64341#1@6dd31c4e0844a0310820f0f29ba9bff8#1","value":"early read"},
		{"kind":"read","key":"6dd31c4e0844a0310820f0f29ba9bff8#1","value":
		"{\"attempts\":[{\"results\":[{\"kind\":\"read\",\"key\":\"29ed2c37f8bf1230a2d001a007d64341#1\",\"value\":\"history\"}],` +
		`\"count\":2,\"early_reads\":[0]}],\"timed_out\":true,\"incomplete\":true,\"private\":true}"}]`
	require.NoError(t, json.Unmarshal([]byte(stored), &entries))
	return entries
}

func TestStoredWaitHistory(t *testing.T) {
	s := New(Config{Past: storedWait(t), Redact: strings.Clone})
	w := s.BeginWait("condition", "s.lua:1", true)
	require.Equal(t, waitHistory{Incomplete: true, Private: true}, w.history)
	var results []string
	for w.IsReplaying() {
		w.Attempt(func() bool {
			results = append(results, s.NewCall([]string{"query"}).ReplayWait("s.lua:2"))
			return false
		})
	}
	require.Equal(t, []string{"history", "early read"}, results)
}
