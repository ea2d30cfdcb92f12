package changelog

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// repository makes an apt of its own in the folder $1, for the server $2. Only one archive has the changelog $3.
const repository = `set -e; cd "$1"; umask 022
mkdir -p tmp etc/apt/apt.conf.d etc/apt/preferences.d var/lib/apt/lists var/cache/apt/archives
printf 'Dir "%s"; Dir::State::status "/dev/null"; APT::Sandbox::User "root";\n' "$1" >apt.conf
echo "deb [trusted=yes] $2 ./" >etc/apt/sources.list
for p in served security lacking silent; do
	mkdir -p $p/DEBIAN $p/usr/share/doc/lib$p
	printf 'Package: lib%s\nSource: %s (1:2-1)\nVersion: 1:2-1+b1\nArchitecture: all\n' $p $p >$p/DEBIAN/control
	[ $p != security ] || echo "$3" | gzip >$p/usr/share/doc/lib$p/changelog.Debian.gz
	dpkg-deb -b $p >&2
	cat $p/DEBIAN/control
	printf 'Filename: %s.deb\nSize: %s\nSHA256: %.64s\n\n' $p $(wc -c <$p.deb) "$(sha256sum $p.deb)"
done >Packages
printf 'Origin: test\nChangelogs: %s/@CHANGEPATH@\nDate: %s\n' "$2" "$(date -Ru)" >Release
printf 'SHA256:\n %.64s %s Packages\n' "$(sha256sum Packages)" $(wc -c <Packages) >>Release
apt-get update`

func TestScenarioRealApt(t *testing.T) {
	if _, err := exec.LookPath("/usr/bin/apt-get"); err != nil {
		t.Skip("needs apt")
	}
	dir, text := t.TempDir(), history("1:2-1 1:1-1")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "served_2-1":
			_, _ = w.Write([]byte(text))
		case "silent_2-1":
			<-r.Context().Done()
		default:
			http.FileServer(http.Dir(dir)).ServeHTTP(w, r)
		}
	}))
	defer server.Close()
	conn := testkit.NewLocal(t)
	for _, program := range []string{"apt-get", "apt-cache"} {
		conn.Program(t, program, "APT_CONFIG="+dir+"/apt.conf exec /usr/bin/"+program+` "$@"`)
	}
	conn.Program(t, "mktemp", "exec /usr/bin/mktemp -d -p "+dir+"/tmp")
	made, err := conn.Run(t.Context(), transport.Command{Script: repository, Argv: []string{dir, server.URL, text}})
	require.NoError(t, err)
	require.Zero(t, made.Exit, string(made.Stderr))

	const step = ",1:1-1,1:2-1+b1 "
	r := read(t, conn, 10*time.Second,
		"a,libunknown"+step+"a,libserved"+step+"a,libsecurity"+step+"a,liblacking"+step+"a,libsilent"+step)
	assert.Equal(t, []string{
		"lacking[{1:1-1 1:2-1 [a]}] []404 Not Found",
		"libunknown[{1:1-1 1:2-1 [a]}] []this version is not in the package lists",
		"security[{1:1-1 1:2-1 [a]}] [1:2-1]",
		"served[{1:1-1 1:2-1 [a]}] [1:2-1]",
		"silent[{1:1-1 1:2-1 [a]}] []" + server.Listener.Addr().String() + ": the request timed out",
	}, lists.Map(r.Sources, outline))
	left, err := os.ReadDir(dir + "/tmp")
	require.NoError(t, err)
	assert.Empty(t, left)
}
