package major

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// rejectedPlaces runs the script on files in a temporary folder.
func rejectedPlaces(t *testing.T, files map[string]string) (places []string) {
	t.Helper()
	root := t.TempDir()
	moved := strings.NewReplacer("/etc/", root+"/etc/", "/root/", root+"/root/")
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(root+name), 0o700))
		require.NoError(t, os.WriteFile(root+name, []byte(moved.Replace(text)), 0o600))
	}
	out, err := exec.CommandContext(t.Context(), "sh", "-c", moved.Replace(sshSettingsScript)).CombinedOutput()
	require.NoError(t, err, string(out))
	require.NotContains(t, string(out), "S3CRET")
	for _, f := range rejectedSSHSettings(string(out)) {
		places = append(places, strings.TrimPrefix(f.Name, "ssh:"+root))
	}
	return places
}

// The verdicts are those of sshd -t and ssh -G in OpenSSH 10.0. OpenSSH 9.2 accepts every line.
func TestSSHSettingsThatOpenSSH10Rejects(t *testing.T) {
	for line, rejected := range map[string]bool{
		"PubkeyAcceptedKeyTypes +ssh-rsa,ssh-dss":         true,
		"pubkeyacceptedalgorithms=^ssh-dss":               true,
		`HostbasedAcceptedAlgorithms = "+ssh-dss"`:        true,
		"HostbasedKeyTypes +ssh-dss-cert-v01@openssh.com": true,
		"CASignatureAlgorithms +ssh-d*":                   true,
		"HostKeyAlgorithms ssh-rsa,ED25519":               true,
		"HostKeyAlgorithms +ecdsa-sk":                     true,
		"SetEnv A=S3CRET%z":                               true,
		"User a%b":                                        true,
		"Include /none/%z":                                true,
		"SetEnv A=%h%%z":                                  false,
		"HostKeyAlgorithms -ssh-rsa,ssh-dss":              false,
		"HostKeyAlgorithms +ssh-*,rsa-sha2-256,ecdsa*":    false,
		"HostKeyAlgorithms +ssh-rsa # ssh-dss S3CRET":     false,
		"#HostKeyAlgorithms +ssh-dss":                     false,
		"DSAAuthentication yes":                           false,
	} {
		require.Equal(t, rejected, len(rejectedPlaces(t, map[string]string{"/etc/ssh/ssh_config": line})) > 0, line)
	}
}

func TestSSHSettingsFollowIncludes(t *testing.T) {
	const dsa = "Match user old\n\tPubkeyAcceptedAlgorithms +ssh-dss\n"
	require.Equal(t, []string{"/etc/ssh/a b:2", "/root/.ssh/switches:2", "/root/more:2"}, rejectedPlaces(t, map[string]string{
		"/etc/ssh/sshd_config": "Include /etc/ssh/d/*.conf # d/unused\nSetEnv A=%z\n",
		"/etc/ssh/d/1.conf":    `include="a b"`,
		"/etc/ssh/d/unused":    dsa,
		"/etc/ssh/a b":         dsa,
		"/etc/ssh/ssh_config":  "Include ssh_config",
		"/root/.ssh/config":    "Host x\n  Include switches ~/more missing\n",
		"/root/.ssh/switches":  dsa,
		"/root/more":           dsa,
	}))
}

func TestOnlyOldSystemdBlocks(t *testing.T) {
	found := runningOldContainers(containerInits("201 0\n202 231\n203 232\n204 other"))
	require.Equal(t, "block container:running:201, block container:running:202", verdicts(found))
}
