package demo

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVerifyAcceptsOnlyGuestsThatKeptRunning(t *testing.T) {
	before := []guest{{100, 1, []string{"pve1"}}, {101, 0, nil}}
	migrated := []guest{{100, 1, []string{"pve2"}}, {101, 0, nil}}
	running, err := verify(before, migrated, []updates{{"pve1", nil}})
	require.NoError(t, err)
	require.Equal(t, 1, running)

	for _, after := range [][]guest{nil, {{100, 1, nil}}, {{100, 2, []string{"pve1"}}}} {
		_, err = verify(before, after, nil)
		require.EqualError(t, err, "guest 100 was stopped or restarted")
	}
	_, err = verify(before, migrated, []updates{{"pve3", []string{"pve-manager=9.2.2"}}})
	require.EqualError(t, err, "pve3 still has pending updates: pve-manager=9.2.2")
	_, err = verify(nil, nil, nil)
	require.EqualError(t, err, "no guest was running")
}
