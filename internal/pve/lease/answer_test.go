package lease

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAnUnreadLeaseIsNotFree(t *testing.T) {
	take := func(output string) error {
		_, err := New(Config{}).verdict("pve1", "take", transport.Result{Stdout: []byte(output)})
		return err
	}
	for _, output := range []string{"changed\n", "boot a\nlocal changed\ncluster ok\n", "local new\ncluster changed\n", "local new\nchanged\n"} {
		assert.ErrorContains(t, take(output), `changed"`, output)
	}
	assert.Error(t, take("boot a\nlocal new\n"))
	assert.NoError(t, take("cluster of the lab\nboot a\nlocal new\ncluster ok\n"))
}

func TestAnUnreadLeaseHasAProblemName(t *testing.T) {
	locker := New(Config{})
	_, ofScript := locker.verdict("pve1", "take", transport.Result{Stdout: []byte("changed\n")})
	for _, err := range []error{ofScript, locker.conflict("pve1", "/run/lease.json", "", "changed").damage} {
		var refusal *module.Refusal
		require.ErrorAs(t, err, &refusal)
		assert.Equal(t, "read:pve1:lease+essential", refusal.Problem)
	}
}
