package notification

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/stretchr/testify/require"
)

func TestCalendarRules(t *testing.T) {
	for rule, valid := range map[string]bool{
		"8-17": true, "08:00 - 17:05": true, "sat,Sunday 0:00-23:59": true, "fri..mon,wed9-10": true,
		"": false, "mon-fri 8-17": false, "22:00-6:00": false, "8:30-8:10": false, "0-24": false, "8:60-9": false, "mon": false,
	} {
		require.Equal(t, valid, checkCalendar(rule) == nil, rule)
	}
}

func TestRegularExpressions(t *testing.T) {
	for pattern, valid := range map[string]bool{
		`^pve\d{1,2}$`: true, `\{[{]\p{Greek}\\Q`: true, `(?i)a|b`: true,
		`(`: false, `(?=a)`: false, `(a)\1`: false, `*`: false, `a{`: false, `\Qa\E`: false,
	} {
		require.Equal(t, valid, checkRegex(pattern) == nil, pattern)
	}
}

func TestCredentialsInTheTextOfAWebhook(t *testing.T) {
	for text, has := range map[string]bool{
		"Authorization: Bearer tk_abc":                          true,
		"X-Api-Key: abc":                                        true,
		"https://example.com/message?token=abc":                 true,
		`{"password": "abc"}`:                                   true,
		"https://example.com/0b5e1c3a-1111-2222-3333-444455556": true,
		"Authorization: Bearer {{ secrets.token }}":             false,
		"https://example.com/message?token={{ secrets.token }}": false,
		"Content-Type: application/json":                        false,
		`{"text": "{{ escape title }}", "priority": 5}`:         false,
	} {
		require.Equal(t, has, hasCredential(text), text)
	}
}

func TestNewTargetsThatCannotWork(t *testing.T) {
	mail, key := []string{"a@example.com"}, secret.New("key")
	smtp := func(server string, password secret.String) targetArgs {
		return targetArgs{Type: "smtp", Server: server, From: &mail[0], Mailto: mail, Password: password}
	}
	for want, a := range map[string]targetArgs{
		`needs the "type" argument`: {Mailto: mail},
		"gotify needs token":        {Type: "gotify", Server: "https://example.com"},
		"is not a URL like":         {Type: "gotify", Server: "example.com", Token: key},
		"has a line break":          {Type: "gotify", Server: "https://example.com", Token: secret.New("key\n")},
		"sendmail has no token":     {Type: "sendmail", Mailto: mail, Token: key},
		"gotify has no headers":     {Type: "gotify", Server: "https://example.com", Token: key, Headers: map[string]string{"A": "b"}},
		"needs from_address":        {Type: "smtp", Server: "example.com", Mailto: mail},
		"without a scheme":          smtp("example.com:587", secret.String{}),
		"username and password":     smtp("example.com", key),
		"url is not a URL":          {Type: "webhook", URL: "{{ secrets.url }}"},
		"uses secrets.forgotten":    {Type: "webhook", URL: "https://example.com/{{ url-encode secrets.forgotten }}"},
	} {
		o, err := targetFields.Want(a)
		require.NoError(t, err)
		require.ErrorContains(t, targetProblem(a, reconcile.Step{Action: module.Create, Want: a.complete(o)}), want)
	}
}

func TestEarlierTasksDecideWhoUsesATarget(t *testing.T) {
	change := func(name string, action module.Action, set forecast.Fields) module.Change {
		matcher := forecast.Object{Kind: matchers.Name, Key: name}
		return module.Change{Action: action, Intent: forecast.Several{matcher, set}}
	}
	existing := object.Objects{"kept": {"target": "a\nops"}, "removed": {"target": "ops"}, "other": {"target": "ops2"}}
	require.Equal(t, []string{"kept", "new"}, usedBy("ops", existing, forecast.Own(0,
		change("kept", module.Update, forecast.Fields{"comment": "x"}),
		change("removed", module.Delete, nil),
		change("new", module.Create, forecast.Fields{"target": "a,ops"}),
	)))
}

func TestMetricServersThatCannotWork(t *testing.T) {
	for want, a := range map[string]metricArgs{
		"type is required":                  {},
		"graphite supports only udp or tcp": {Type: "graphite", Protocol: "https"},
		"graphite has no token":             {Type: "graphite", Token: secret.New("key")},
		"graphite has no verify_cert":       {Type: "graphite", Verify: new(true)},
		"with dots between":                 {Type: "graphite", Path: new("a_b")},
		"without a scheme":                  {Type: "influxdb", Server: "https://example.com"},
		"opentelemetry has no organization": {Type: "opentelemetry", Organization: new("ops")},
	} {
		require.ErrorContains(t, a.Validate(), want)
	}
}
