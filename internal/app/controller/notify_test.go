package controller

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

var notifyingSite = &runbooks.Document{Notifies: []runbooks.Notify{
	{Name: "pager", URL: secret.New("pager"), On: []string{"failed"}}, {Name: "chat", URL: secret.New("chat"), On: []string{"done"}},
}}

func TestNotifyRoutesByMomentOrByName(t *testing.T) {
	var sent []string
	c := &Controller{Secrets: &secret.Redactor{}, Send: func(_ context.Context, url secret.String, _, _ string) error {
		sent = append(sent, url.Reveal())
		return nil
	}}
	require.NoError(t, c.Notify(t.Context(), notifyingSite, Request{}, notify.Message{Event: "digest"}))
	require.NoError(t, c.Notify(t.Context(), notifyingSite, Request{}, notify.Message{Event: "missed"}))
	require.NoError(t, c.Notify(t.Context(), notifyingSite, Request{}, notify.Message{Event: "missed"}, "chat"))
	require.Equal(t, []string{"pager", "chat"}, sent)
}

func TestARehearsalNotifiesNobody(t *testing.T) {
	run, err := (&journal.Store{Dir: t.TempDir()}).Create(journal.Meta{Command: "rehearse"})
	require.NoError(t, err)
	require.Nil(t, (&session{c: &Controller{}, doc: notifyingSite}).notifier(run, nil))
	require.NoError(t, run.Close())
}
