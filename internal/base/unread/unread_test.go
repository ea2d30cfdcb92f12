package unread

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheQuotedLineHasNoCredentials(t *testing.T) {
	got := Output("a", "get https://me:c0ffee@host/a Password='a c0ffee' b")
	assert.Equal(t, "get https://(secret)@host/a Password=(secret) b", got.Line)
}
