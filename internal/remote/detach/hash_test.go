package detach

import (
	"crypto/sha256"
	"encoding/hex"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestJobsOfEarlierVersionsAreRecognized(t *testing.T) {
	earlier := sha256.Sum256([]byte(`d=/run/job
echo $$ >"$d/pid"
cd /
export LC_ALL=C HOME="${HOME:-/root}" PATH="${PATH:-/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin}"
exec <"$d/stdin"
rm -f "$d/stdin"
( umask 022; exec apt-get dist-upgrade ) >"$d/out" 2>"$d/err"
echo $? >"$d/rc.new"
mv "$d/rc.new" "$d/rc"
`))
	require.Equal(t, hex.EncodeToString(earlier[:16]), commandHash("/run/job", transport.Command{Argv: []string{"apt-get", "dist-upgrade"}}))
}
