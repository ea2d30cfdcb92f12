package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestARecordFromANodeNamesNothingOnThisMachine(t *testing.T) {
	site := []string{t.TempDir()}
	m := localizeMeta(journal.Meta{
		Command: "apply", Files: []string{"/srv/other"}, VarFiles: []string{"../night.vars"},
		Vars:      map[string]string{"size": "3", "key": "/srv/key"},
		Arguments: []string{"timezone=Europe/Berlin", `nodes=["a", "b"]`, "hook=other.lua"},
	}, nil, site)
	require.Equal(t, journal.Meta{
		Command: "apply", Files: site, Vars: map[string]string{"size": "3"}, Arguments: []string{"timezone=Europe/Berlin", `nodes=["a", "b"]`},
		Unconfirmed: []string{"--var key=/srv/key", "--var-file night.vars", "--arg hook=other.lua"},
	}, m)

	r := Request{Vars: []string{"key=mine"}, VarFiles: []string{"mine.vars"}}
	_, err := (&Controller{}).askForWithheldValues(t.Context(), r, m)
	require.ErrorContains(t, err, "command:\n  --arg hook=other.lua")
	r.SpareArguments = []string{"hook=mine.lua", "timezone=UTC"}
	r, err = (&Controller{}).askForWithheldValues(t.Context(), r, m)
	require.NoError(t, err)
	require.Equal(t, []string{"hook=mine.lua"}, r.Arguments)
}

func TestValuesWithSecretsStayOffTheNodesAndAreAskedFor(t *testing.T) {
	m := exportMeta(journal.Meta{Vars: map[string]string{"url": "a:hunter2"}, Arguments: []string{"word=hunter2", "n=1"}},
		strings.NewReplacer("hunter2", "***").Replace)
	require.NotContains(t, fmt.Sprint(m), "hunter2")
	c := &Controller{AskSecret: func(context.Context, string) (string, error) { return "typed", nil }}
	r, err := c.askForWithheldValues(t.Context(), Request{}, m)
	require.NoError(t, err)
	r = r.withRecordedRun(m)
	require.Equal(t, []string{"url=typed"}, r.Vars)
	require.Equal(t, []string{"n=1", "word=typed"}, r.Arguments)
}

func TestOnlyAPersonWidensTheLimitOfAResume(t *testing.T) {
	for stored, want := range map[string][]string{
		`{"resumed":[{"controller":"a"}]}`:                                      nil,
		`{"resumed":[{"controller":"a"},{"controller":"a","limit":["!pve3"]}]}`: {"!pve3"},
	} {
		var m journal.Meta
		require.NoError(t, json.Unmarshal([]byte(stored), &m))
		require.Equal(t, want, Request{Takeover: true}.withRecordedRun(m).Place.Limit)
		require.Equal(t, want, Request{Schedule: "night"}.withRecordedRun(m).Place.Limit)
		require.Empty(t, Request{}.withRecordedRun(m).Place.Limit)
	}
}
