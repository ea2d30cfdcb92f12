package system

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/stretchr/testify/require"
)

// publish makes two keys in one file, and a repository that the first has signed. It prints their fingerprints.
const publish = `set -e; chmod 755 . ..; mkdir -m 700 home; export GNUPGHOME=$PWD/home; trap 'gpgconf --kill all' EXIT
for name in signer other; do gpg --batch -q --passphrase '' --quick-gen-key $name ed25519 sign never; done
gpg --export >keys
mkdir -p dists/stable/main/binary-all; echo 'Package: hello' >dists/stable/main/binary-all/Packages
printf 'Date: Thu, 02 Jan 2025 00:00:00 UTC\nComponents: main\nSHA256:\n %.64s 15 main/binary-all/Packages\n' \
	"$(echo 'Package: hello' | sha256sum)" | gpg --batch -u signer --clearsign >dists/stable/InRelease
gpg -k --with-colons | awk -F: '/^fpr/ { print $10 }'`

func TestScenarioRealAptJudgesARepository(t *testing.T) {
	for _, program := range []string{"apt-get", "gpg"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	dir := t.TempDir()
	sh := func(script, input string, args ...string) (string, error) {
		var out, said strings.Builder
		c := exec.CommandContext(t.Context(), "sh", append([]string{"-c", script, "sh"}, args...)...)
		c.Dir, c.Env, c.Stdin, c.Stdout, c.Stderr = dir, append(os.Environ(), "LC_ALL=C"), strings.NewReader(input), &out, &said
		if err := c.Run(); err != nil {
			return "", fmt.Errorf("%w: %s", err, said.String())
		}
		return out.String(), nil
	}
	printed, err := sh(publish, "")
	require.NoError(t, err)
	signer, other, _ := strings.Cut(strings.TrimSpace(printed), "\n")
	try := func(fingerprint string, suite, components config.Repeated) error {
		out, err := sh(fetchKey, "", "file:"+filepath.Join(dir, "keys"), fingerprint)
		if err != nil {
			return err
		}
		binary, err := base64.StdEncoding.DecodeString(out)
		require.NoError(t, err)
		a := aptRepositoryArgs{Name: "test", URIs: config.Repeated("file:" + dir), Suites: suite, Components: components, Architectures: "all"}
		_, err = sh(trySource, a.stanza("", armored(binary))+"\n"+armored(binary), "test.sources", a.keyring())
		return err
	}
	require.NoError(t, try("", "stable", ""))
	require.NoError(t, try(signer, "stable", "main"))
	require.ErrorContains(t, try(other, "stable", ""), "is not signed")
	require.ErrorContains(t, try(strings.Repeat("A", 40), "stable", ""), "no key with the fingerprint")
	require.ErrorContains(t, try("", "testing", ""), "Release")
	require.ErrorContains(t, try("", "stable", "main extra"), "extra")
}
