package controller

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestStoredTaggedGuests(t *testing.T) {
	const stored = `{"lab":{"db":{},"web":{"101":"web1"}}}`
	want := taggedGuests{"lab": {"db": {}, "web": {101: "web1"}}}
	var m journal.Meta
	want.recordIn(&m)
	require.JSONEq(t, stored, m.Extra["guests"])
	require.Equal(t, want, Request{}.withRecordedSite(m).guests)
	var saved SavedPlan
	require.NoError(t, json.Unmarshal([]byte(`{"guests":`+stored+`}`), &saved))
	require.Equal(t, want, saved.Guests)
}
