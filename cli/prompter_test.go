package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestARunIsChosenByItsNumber(t *testing.T) {
	runs := []journal.Info{{Meta: journal.Meta{ID: "new"}}, {Meta: journal.Meta{ID: "old"}}}
	for typed, want := range map[string]string{"\n": "new", "2\n": "old", "3\n": ""} {
		a := &app{Streams: Streams{In: strings.NewReader(typed), InTerminal: true, Err: io.Discard}}
		got, err := prompter{app: a}.ChooseRun(t.Context(), runs)
		require.Equal(t, want, got, "typed %q: %v", typed, err)
	}
}
