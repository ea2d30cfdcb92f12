package patch

import (
	"maps"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// soundRepositories makes an apt of its own in the working folder, and updates its lists without an error.
const soundRepositories = `mkdir -p etc/apt/apt.conf.d etc/apt/preferences.d var/lib/apt/lists/partial var/cache/apt
echo "Dir \"$PWD\"; Dir::State::status \"/dev/null\"; APT::Sandbox::User root; APT::Architecture amd64; APT::Architectures {amd64; i386;};" >apt.conf
list() { mkdir -p "$1"; printf 'Package: a\nVersion: 1\nArchitecture: all\n\n' >"$1/Packages"; }
release() (
	cd "$1"
	printf 'Date: %s\nNo-Support-for-Architecture-all: Packages\nArchitectures: all amd64\nSHA256:\n' "$(date -Ru)" >Release
	for f in $(find . -name Packages -printf '%P\n'); do printf ' %.64s %s %s\n' "$(sha256sum $f)" $(wc -c <$f) $f; done >>Release
)
for folder in main/binary-amd64 main/binary-all my_own/binary-amd64; do list full/dists/s/$folder; done
list empty/dists/s/main/binary-amd64; list flat; list flat-empty; list bare/dists/s/main/binary-amd64; list flat-bare
: >empty/dists/s/main/binary-amd64/Packages; : >flat-empty/Packages
release full/dists/s; release empty/dists/s; release flat; release flat-empty
for source in 'full s main not-offered' 'empty s main' 'flat ./' 'flat-empty /' 'flat-bare ./'; do
	echo "deb [trusted=yes] copy:$PWD/$source"
done >etc/apt/sources.list
echo "deb [trusted=yes arch=amd64] copy:$PWD/bare s main" >>etc/apt/sources.list
apt-get -o Acquire::GzipIndexes=true -o APT::Update::Error-Mode=any update; rm -f var/cache/apt/*.bin`

func TestRealAptNamesTheRepositoriesWithoutLists(t *testing.T) {
	if _, err := exec.LookPath("/usr/bin/apt-get"); err != nil {
		t.Skip("needs apt")
	}
	dir := t.TempDir()
	sh := func(script string) string {
		c := exec.CommandContext(t.Context(), "sh", "-ec", script)
		c.Dir, c.Env = dir, append(os.Environ(), "PATH=/usr/bin:/bin", "APT_CONFIG="+dir+"/apt.conf")
		out, err := c.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	read := func() Repositories {
		const files = `find . -printf '%p %C@\n'`
		before := sh(files)
		text := sh(RepositoriesRead("r").Command)
		require.Equal(t, before, sh(files))
		return ParseRepositories(text)
	}
	sh(soundRepositories)
	require.Zero(t, read())

	sh(`cd var/lib/apt/lists; f=$(echo *_full_dists_s_Release); mv $f ${f%Release}InRelease; touch -d 2020-01-01 *InRelease`)
	ages := read().Ages
	require.Equal(t, []string{"copy:" + dir + "/full s"}, slices.Collect(maps.Keys(ages)))
	require.Less(t, ages["copy:"+dir+"/full s"], time.Hour, "the time of modification is the server's")

	sh(`printf 'deb %s\n' "[trusted=yes] copy:$PWD/full s my_own" \
		"copy:$PWD/gone ./" "[arch=all] copy:$PWD/gone s main" 'http://ann:secret@127.0.0.1:1/pbs s main' >>etc/apt/sources.list`)
	want := []string{"copy:" + dir + "/full s", "copy:" + dir + "/gone ./", "copy:" + dir + "/gone s", "http://127.0.0.1:1/pbs s"}
	require.ElementsMatch(t, want, read().Missing)
}
