package pve

import (
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/internal/lazy"
	"github.com/pxrun/pxrun/internal/secret"
	"github.com/pxrun/pxrun/internal/transport"
)

const readSecrets = `# read the secrets that output must not show
cd /etc/pve/priv 2>/dev/null || exit 0
grep -sH . token.cfg shadow.cfg notifications.cfg acme/plugins.cfg *.keyring */*.keyring */*.pw */*.secret */*.enc || true
`

// heldSecret captures the secret in a line that readSecrets prints.
var heldSecret = lazy.Compile(`(?m)^(?:token\.cfg:\S+ (\S+)|shadow\.cfg:[^:]+:([^:\n]+)|.*?\.cfg:\s+(?:password|token|data) (.+)|` +
	`.*?\.cfg:\s+secret .*value=([^,\n]+)|.*?\.keyring:\s*key = (\S+)|` +
	`.*?\.(?:pw|secret):(?:password=)?(.+)|.*?\.enc:.*"data": *"([^"]+))`)

// LearnSecrets has the secrets masked that a node's cluster holds, such as those of API tokens: a user's command may print
// one. They are read once for a cluster and a run. A failure stops nothing, since the command may be the cluster's repair.
func LearnSecrets(ctx context.Context, conn transport.Conn, r *secret.Redactor, cluster, run string) {
	if r == nil || cluster == "" {
		return
	}
	r.Once(cluster+"/"+run, func() bool {
		result, err := conn.Run(ctx, transport.Command{Script: readSecrets, Timeout: 5 * time.Second})
		for _, m := range heldSecret.FindAllStringSubmatch(string(result.Stdout), -1) {
			r.AddFound(m[1:]...)
		}
		return err == nil || errors.As(err, new(*transport.TimeoutError))
	})
}
