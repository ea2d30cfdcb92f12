package controller

import (
	"testing"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/assert"
)

func TestStoredGuestIdentities(t *testing.T) {
	const stored = `{"lab":{"101":{"identifiers":["u1"],"tags":["web"]}}}`
	old := recordedIdentities(journal.Meta{Extra: map[string]string{"guest_identities": stored}})["lab"][101]
	web := []string{"web"}
	assert.Empty(t, old.difference(identityOfGuest(guest.Guest{UUID: "u1", Tags: web}), web))
	assert.Empty(t, old.difference(identityOfGuest(guest.Guest{UUID: "u1"}), nil))
	assert.NotEmpty(t, old.difference(identityOfGuest(guest.Guest{UUID: "u1"}), web))
	assert.NotEmpty(t, old.difference(identityOfGuest(guest.Guest{UUID: "u2", Tags: web}), web))
}
