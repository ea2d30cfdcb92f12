package lease

import (
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/assert"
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
