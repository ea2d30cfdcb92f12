package pve

import (
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// readSecrets succeeds without a word on a host that has no cluster database yet.
var readSecrets = transport.Command{Timeout: 5 * time.Second, Script: `# read the secrets that output must not show
cd /etc/pve/priv || { test ! -e /var/lib/pve-cluster/config.db; exit; }
for f in token.cfg shadow.cfg notifications.cfg acme/plugins.cfg *.keyring */*.keyring */*.pw */*.secret */*.enc; do
	if [ -f "$f" ]; then set -- "$@" "$f"; fi
done
grep -H -e . -- /dev/null "$@" || [ $? = 1 ]
`}

// heldSecret captures the secret in a line that readSecrets prints.
var heldSecret = lazy.Compile(`(?m)^(?:token\.cfg:\S+ (\S+)|shadow\.cfg:[^:]+:([^:\n]+)|.*?\.cfg:\s+(?:password|token|data) (.+)|` +
	`.*?\.cfg:\s+secret .*value=([^,\n]+)|.*?\.keyring:\s*key = (\S+)|` +
	`.*?\.(?:pw|secret):(?:password=)?(.+)|.*?\.enc:.*"data": *"([^"]+))`)

// SecretReads lists the read of LearnSecrets for the first task that asks, so that it travels with other reads.
func SecretReads(r *secret.Redactor, h inventory.Host, run string) (reads []transport.Command) {
	if r != nil && h.Cluster != "" {
		r.Once("listed/"+h.Name+"/"+run, func() bool {
			reads = append(reads, readSecrets)
			return true
		})
	}
	return reads
}

// LearnSecrets has the secrets masked that a node holds, such as those of API tokens: a user's command may print one.
// They are read once for a node and a run. A failure is only a warning, since the command may be the node's repair.
func LearnSecrets(
	ctx context.Context, conn transport.Conn, r *secret.Redactor, h inventory.Host, run string, warn func(host, text string),
) {
	if r == nil || h.Cluster == "" {
		return
	}
	r.Once(h.Name+"/"+run, func() bool {
		result, err := conn.Run(ctx, readSecrets)
		for _, m := range heldSecret.FindAllStringSubmatch(string(result.Stdout), -1) {
			r.AddFound(m[1:]...)
		}
		if (err != nil || result.Exit != 0) && ctx.Err() == nil {
			warn(h.Name, "/etc/pve/priv could not be read, so the cluster's tokens and passwords may show in the output of commands")
		}
		return err == nil || errors.As(err, new(*transport.TimeoutError))
	})
}
