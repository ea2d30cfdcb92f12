package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func TestAnUnreadMigrationCheckIsNoObstacleInARollback(t *testing.T) {
	target := canned.New(t, canned.Missing("conf"), canned.Guest(100, "pve1"), canned.Running(100),
		canned.Says("100/migrate", "changed")).Target
	w, err := look(t.Context(), target, "", nil)
	require.NoError(t, err)
	nodes := []string{"pve1"}
	require.Error(t, w.consult(t.Context(), target, nodes)[100].NotUnderstood)
	target.InRollback = true
	require.Empty(t, w.consult(t.Context(), target, nodes))
}

func TestAnUnknownManagerStatusIsUnread(t *testing.T) {
	for _, want := range []string{"pve2", ""} {
		name, err := ceph.ParseActiveManager(`{"epoch":3,"active_name":"` + want + `"}`)
		require.NoError(t, err)
		require.Equal(t, want, name)
	}
	for _, stat := range []string{"changed", "{}", `{"active_name":"pv`} {
		_, err := ceph.ParseActiveManager(stat)
		require.NotEmpty(t, forms.EssentialUnreadIn(err), stat)
	}
}
