package secret_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestAPlaceholderExcusesOnlyItsOwnPlace(t *testing.T) {
	for text, holds := range map[string]bool{
		"https://chat.example.com/api/webhooks/{{ secrets.path }}":                           false,
		"https://chat.example.com/api/webhooks/1234/{{secrets.token}}":                       false,
		"https://hooks.slack.com/services/{{ secrets.token }}":                               false,
		"https://api.example.com/bot123:{{ secrets.bot }}/send?key={{ secrets.key }}":        false,
		"https://push.example.com/message?token={{ url-encode secrets.token }}":              false,
		"https://ann:{{ secrets.password }}@example.com/":                                    false,
		`{\"token\": \"{{ secrets.token }}\", \"text\": \"{{ title }}\"}`:                    false,
		"https://chat.example.com/api/webhooks/1234/abcdef":                                  true,
		"https://chat.example.com/api/webhooks/1/x7Gh2kLm9PqRs4TuVw8Yz1Ab/{{ secrets.end }}": true,
		"https://ann:hunter2@example.com/{{ secrets.path }}":                                 true,
		"https://{{ secrets.user }}:hunter2@example.com/":                                    true,
		"https://example.com/?key={{ secrets.key }}&token=abc":                               true,
	} {
		require.Equal(t, holds, secret.InTemplate(text), text)
	}
}

func TestAnARMSubscriptionKeyIsASecret(t *testing.T) {
	if !secret.InText("pvesubscription set pve1c-arm-0123456789") {
		t.Error("the key is not recognised")
	}
}
