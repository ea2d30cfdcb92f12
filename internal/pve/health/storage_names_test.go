package health

import (
	"errors"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestUnusableStorages(t *testing.T) {
	for name, test := range map[string]struct {
		states   []storage.State
		unlisted error
		shares   string
		want     []string
	}{
		"listed": {
			states: []storage.State{{ID: "local", Status: "active"}, {ID: "old", Status: "disabled"}, {ID: "san", Status: "inactive"}},
			want:   []string{"storage:pve1:san"},
		},
		"an error":        {unlisted: errors.New("no quorum"), shares: "124 /mnt/pve/nas\n", want: []string{"storage:pve1:unread"}},
		"something hangs": {unlisted: &transport.TimeoutError{}, want: []string{"storage:pve1:unread"}},
		"two shares hang": {
			unlisted: &transport.TimeoutError{}, shares: "124 /mnt/pve/a\n124 /mnt/pve/b\n0 /mnt/pve/c\n",
			want: []string{"storage:pve1:a", "storage:pve1:b"},
		},
	} {
		l := LocalOf("pve1", frame.Of(map[string]frame.Answer{sharesRead.Name: {Text: []byte(test.shares)}}))
		got := lists.Map(l.UnusableStorages(test.states, test.unlisted), func(f pve.Finding) string { return f.Problem().Name() })
		require.Equal(t, test.want, got, name)
	}
}
