package event_test

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestStoredUnchangedAndPrinted(t *testing.T) {
	var done event.ChangeDone
	require.NoError(t, json.Unmarshal([]byte(`{"id":"a/run","unchanged":true}`), &done))
	require.Equal(t, event.ChangeDone{ID: "a/run", Unchanged: true}, done)
	var note event.Note
	require.NoError(t, json.Unmarshal([]byte(`{"text":"1","printed":true,"item":"k"}`), &note))
	require.Equal(t, event.Note{Text: "1", Printed: true, Item: "k"}, note)
}
