package asfound_test

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/stretchr/testify/require"
)

func storedRecord(t *testing.T) (*asfound.Record, []byte) {
	text, err := os.ReadFile("testdata/format-1.json")
	require.NoError(t, err)
	r, err := asfound.Parse(text)
	require.NoError(t, err)
	return r, text
}

func TestStoredRecordOpensWhole(t *testing.T) {
	r, text := storedRecord(t)
	again, err := json.Marshal(r)
	require.NoError(t, err)
	require.JSONEq(t, string(text), string(again))
}

func TestDamagedAndNewerRecordsAreRefused(t *testing.T) {
	for _, text := range []string{`{"format":1,"guests":`, `{"format":2}`} {
		_, err := asfound.Parse([]byte(text))
		require.Error(t, err)
	}
}

func TestEntryLastsOnlyForItsGuestAndItsDay(t *testing.T) {
	const hour = 3600
	for _, c := range []struct {
		identity string
		after    int64
		lasts    bool
	}{{"c10dab12", hour, true}, {"another", hour, false}, {"c10dab12", 25 * hour, false}} {
		r, _ := storedRecord(t)
		r.Running(100, asfound.Guest{Kind: "vm", Identity: c.identity, Found: r.Written + c.after})
		require.Equal(t, c.lasts, r.Guests[100].Moves)
		require.Empty(t, r.Guests[100].Cause)
	}
}
