package release

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// workbench is a folder with a signing key, and with small packages in out/.
type workbench struct {
	t   *testing.T
	dir string
}

const sign = `SIGNING_KEY=key.asc SIGNING_PASSPHRASE='two words' "$TOOLS/sign.sh" out`

func newWorkbench(t *testing.T) workbench {
	t.Helper()
	for _, program := range []string{"apt-ftparchive", "apt-get", "dpkg-deb", "gpg", "gpg-agent"} {
		_, err := exec.LookPath(program)
		if err != nil && os.Getenv("CI") == "" {
			t.Skipf("%s is not installed", program)
		}
	}
	w := workbench{t, t.TempDir()}
	w.must(`
		GNUPGHOME=$(mktemp -d)
		export GNUPGHOME
		trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
		echo 's2k-count 65536' >"$GNUPGHOME/gpg-agent.conf"
		gpg() { command gpg --batch --pinentry-mode loopback --passphrase 'two words' --armor "$@"; }
		gpg --quick-gen-key first@example.com ed25519 sign
		gpg --export-secret-keys >key.asc
		gpg --export >public.asc
		gpg --quick-gen-key second@example.com ed25519 sign
		gpg --export-secret-keys >both.asc
		umask 022
		mkdir -p out package/DEBIAN
		for architecture in amd64 arm64; do
			printf '%s\n' 'Package: pxrun' 'Version: 1.0.0~rc.1' "Architecture: $architecture" 'Maintainer: x' 'Description: x' >package/DEBIAN/control
			dpkg-deb --build package out
		done`)
	return w
}

func (w workbench) run(script string) (string, error) {
	tools, err := filepath.Abs(".")
	require.NoError(w.t, err)
	cmd := exec.CommandContext(w.t.Context(), "bash", "-ec", script)
	cmd.Dir = w.dir
	cmd.Env = append(os.Environ(), "TOOLS="+tools, "SIGNING_KEY=", "SIGNING_PASSPHRASE=", "LC_ALL=C")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (w workbench) must(script string) string {
	w.t.Helper()
	out, err := w.run(script)
	require.NoError(w.t, err, out)
	return out
}

// download fetches the package with an apt that has only this repository, and trusts only public.asc.
func (w workbench) download(architecture string) (string, error) {
	server := httptest.NewServer(http.FileServer(http.Dir(filepath.Join(w.dir, "out"))))
	defer server.Close()
	return w.run(`
		key=$PWD/public.asc
		cd "$(mktemp -d -p "$PWD")"
		mkdir -p etc/apt/{apt.conf.d,preferences.d} var/lib/apt/lists/partial var/cache/apt/archives/partial
		echo "deb [signed-by=$key] ` + server.URL + ` ./" >etc/apt/sources.list
		printf '%s "%s";\n' Dir "$PWD" APT::Sandbox::User root Acquire::http::Proxy DIRECT APT::Architecture ` + architecture + ` >apt.conf
		export APT_CONFIG=$PWD/apt.conf
		apt-get update
		apt-get download pxrun
		dpkg-deb --field ./*.deb Version Architecture`)
}

func TestScenarioAptTrustsASignedRelease(t *testing.T) {
	w := newWorkbench(t)
	w.must(sign)
	for _, architecture := range []string{"amd64", "arm64"} {
		out, err := w.download(architecture)
		require.NoError(t, err, out)
		require.Contains(t, out, "Version: 1.0.0~rc.1\nArchitecture: "+architecture)
	}
	w.must("cmp public.asc out/pxrun.asc")
	checked := w.must(`
		export GNUPGHOME=$PWD
		cd out
		gpg --no-autostart --import pxrun.asc
		gpg --no-autostart --verify SHA256SUMS.asc SHA256SUMS
		sha256sum --check SHA256SUMS`)
	require.Contains(t, checked, "pxrun_1.0.0-rc.1_amd64.deb: OK\npxrun_1.0.0-rc.1_arm64.deb: OK")

	w.must("sed -i 's/^Label: pxrun/Label: other/' out/InRelease")
	out, err := w.download("amd64")
	require.Error(t, err)
	require.Contains(t, out, "is not signed")
}

func TestAReleaseWithoutAKeyWarnsAndKeepsNoOldSignature(t *testing.T) {
	w := newWorkbench(t)
	w.must(sign)
	require.Contains(t, w.must(`"$TOOLS/sign.sh" out`), "Nothing is signed")
	require.NoFileExists(t, filepath.Join(w.dir, "out", "SHA256SUMS.asc"))
	out, err := w.download("amd64")
	require.Error(t, err)
	require.Contains(t, out, "is not signed")
}

func TestScenarioAFailedReleaseKeepsTheEarlierOne(t *testing.T) {
	w := newWorkbench(t)
	w.must(`
		mkdir bin
		for program in make mmdebstrap skopeo umoci; do
			printf '#!/bin/sh\necho the build failed >&2\nexit 1\n' | install /dev/stdin "bin/$program"
		done`)
	before := w.must("find . | sort")
	for key, cause := range map[string]string{
		"missing.asc":                            "must name a file with an OpenPGP key",
		"public.asc":                             "contains 0 private keys",
		"both.asc":                               "contains 2 private keys",
		"key.asc SIGNING_PASSPHRASE=wrong":       "Check SIGNING_PASSPHRASE",
		"key.asc SIGNING_PASSPHRASE='two words'": "the build failed",
	} {
		out, err := w.run(`PATH=$PWD/bin:$PATH MAKE=make SIGNING_KEY=` + key + ` "$TOOLS/release.sh" out`)
		require.Error(t, err, key)
		require.Contains(t, out, cause)
		require.Equal(t, before, w.must("find . | sort"))
	}
}

func TestTheWorkflowRunsEveryPartOfCI(t *testing.T) {
	list := func(path, pattern, separator string) []string {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		match := regexp.MustCompile(pattern).FindSubmatch(text)
		require.NotNil(t, match, path)
		return strings.Split(string(match[1]), separator)
	}
	require.ElementsMatch(t, list("../../.ci/run", `parts='(.*)'`, "|"), list("../../.github/workflows/ci.yml", `part: \[(.*)\]`, ", "))
}
