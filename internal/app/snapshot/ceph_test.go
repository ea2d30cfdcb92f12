package snapshot

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestAnUnknownManagerStatusIsUnread(t *testing.T) {
	ask := func(output string) (string, error) {
		conn := testkit.NewConn(t, "pve1")
		conn.On("mgr stat", testkit.Reply{Stdout: output})
		return activeManager(t.Context(), conn)
	}
	for _, output := range []string{"changed", "{}", `{"active_name":"pv`} {
		_, err := ask(output)
		require.ErrorAs(t, err, new(*unread.Error), output)
	}
	name, err := ask(`{"epoch":3,"active_name":"pve2"}`)
	require.NoError(t, err)
	require.Equal(t, "pve2", name)
}
