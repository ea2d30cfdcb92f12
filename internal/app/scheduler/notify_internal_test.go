package scheduler

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestTheLabPingsNoMonitorElsewhere(t *testing.T) {
	for _, c := range []struct {
		url       string
		lab, sent bool
	}{
		{url: "https://ping.invalid/a", sent: true},
		{url: "https://ping.invalid/a", lab: true},
		{url: "http://localhost:8000/a", lab: true, sent: true},
	} {
		sent := false
		send := func(context.Context, secret.String, string, string) error {
			sent = true
			return nil
		}
		var w worker
		w.Scheduler = &Scheduler{
			controller:  &controller.Controller{Send: send, Secrets: &secret.Redactor{}, View: controller.WarningView(func(text string) { t.Error(text) })},
			siteRequest: controller.Request{Lab: c.lab},
			doc:         &runbooks.Document{Schedules: []runbooks.Schedule{{Ping: new(secret.New(c.url))}}},
		}
		w.ping(t.Context(), notify.PingSuccess, "done")
		require.Equal(t, c.sent, sent, c)
	}
}
