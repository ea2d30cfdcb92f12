package sshx

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// homeWith makes a home with ~/.ssh/config and pairs of further names and contents. Its folder etc stands for /etc/ssh.
func homeWith(t *testing.T, config string, files ...string) Config {
	t.Helper()
	home := t.TempDir()
	for files = append(files, ".ssh/config", config); len(files) > 0; files = files[2:] {
		path := filepath.Join(home, files[0])
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(files[1]), 0o600))
	}
	return Config{
		Home: home, SSHConfigPath: filepath.Join(home, ".ssh/config"), SystemDir: filepath.Join(home, "etc"), User: "me",
		Environ: []string{"HOME=" + home, "PATH=" + os.Getenv("PATH"), "KEYS=/keys"},
	}
}

func openSSH(t *testing.T) string {
	t.Helper()
	program, err := exec.LookPath("ssh")
	if err != nil {
		t.Skip("OpenSSH's client is not installed")
	}
	return program
}

// wrappedSSH is a program that runs a script, and a count of its runs.
func wrappedSSH(t *testing.T, script string) (program string, runs func() int) {
	t.Helper()
	program = filepath.Join(t.TempDir(), "ssh")
	require.NoError(t, os.WriteFile(program+".log", nil, 0o600))
	require.NoError(t, os.WriteFile(program, []byte("#!/bin/sh\necho >>\"$0.log\"\n"+script+"\n"), 0o700))
	return program, func() int {
		log, err := os.ReadFile(program + ".log")
		require.NoError(t, err)
		return len(log)
	}
}

func describe(ep endpoint, home string) string {
	return strings.ReplaceAll(fmt.Sprintf("%s@%s keys=%q only=%t certs=%q agent=%q known=%q global=%q jump=%q proxy=%q policy=%s", ep.user, ep.target(),
		ep.identities, ep.identitiesOnly, ep.certificates, ep.agent, ep.knownHosts, ep.globalHosts, hopNames(ep.jump), ep.proxy, ep.policy), home, "~")
}

func TestScenarioOwnReadingAgreesWithOpenSSH(t *testing.T) {
	local := localAccount().name
	for name, tt := range map[string]struct{ config, system, want string }{
		"defaults":            {"Port 22", "", `me@box:22 keys=[] only=false certs=[] agent="" known=["~/.ssh/known_hosts" "~/.ssh/known_hosts2"]`},
		"user before system":  {"Host box\nUser a\nHost other", "User b\nPort 2", "a@box:2 "},
		"the local user":      {"User " + local, "", local + "@box"},
		"spelling":            {"hOsT = b?x # c\r\n\tUSER='a'\r\nport\t2", "", "a@box:2 "},
		"case of patterns":    {"Host BOX\nPort 2\nHost *\nPort 3", "", ":3 "},
		"name before address": {"Host pve1\nPort 22\nHost box\nPort 2\nUser a", "", "a@box:22 "},
		"negated name":        {"Host * !pve1\nProxyJump pve1", "", `jump=""`},
		"include":             {"Host other\nInclude conf.d/b\nHost *\nInclude conf.d/*\nUser a", "", "a@box:7 "},
		"identities":          {"IdentityFile ${KEYS}/%k-%u\nIdentityFile ~/a\\ b\nIdentitiesOnly true", "IdentityFile ~/.ssh/id_rsa", `keys=["/keys/pve1-` + local + `" "~/a b" "~/.ssh/id_rsa"] only=true`},
		"certificate":         {"CertificateFile ~/%r.pub", "", `certs=["~/me.pub"]`},
		"agent":               {`IdentityAgent "~/Group Containers/%h.sock"`, "", `agent="~/Group Containers/box.sock"`},
		"agent by variable":   {"IdentityAgent $KEYS", "", `agent="/keys"`},
		"known hosts":         {"UserKnownHostsFile \"~/a b\" %d/c\nGlobalKnownHostsFile none", "", `known=["~/a b" "~/c"] global=[]`},
		"every token":         {"HostKeyAlias Key\nUserKnownHostsFile /%k-%%-%h-%p-%C-%i-%L-%l-%n-%r-%u", "", `known=["/key-%-box-22-`},
		"host key sources":    {"RevokedHostKeys /r\nKnownHostsCommand /bin/keys '%H x' %p", "", "me@box"},
		"no key sources":      {"RevokedHostKeys none\nKnownHostsCommand none\nProxyJump a", "KnownHostsCommand /bin/keys", `jump="a"`},
		"accept new":          {"StrictHostKeyChecking accept-new", "", "policy=accept_new"},
		"command before jump": {"Host box\nHostName inner\nProxyCommand relay '%h' %p %n $X\nProxyJump a", "", `jump="" proxy="relay 'inner' 22 box $X"`},
		"jump before command": {"ProxyJump a,%r@127.0.0.1:2\nProxyCommand relay", "", `jump="a,me@127.0.0.1:2" proxy=""`},
		"proxy none":          {"Host pve1\nProxyCommand none\nHost *\nProxyJump a", "", `jump="" proxy=""`},
		"match host":          {"Host box\nHostName %h.test\nMatch host box\nPort 2\nMatch host *.TEST,!x originalhost box\nPort 3", "", "box.test:3 "},
		"match default user":  {"Match user me\nPort 2", "", "me@box:2 "},
		"match user":          {"User a\nMatch !user a\nPort 2\nMatch user a localuser " + local + "\nPort 3", "", "a@box:3 "},
		"match exec":          {"Match exec false\nPort 2\nMatch exec \"test %n = pve1\"\nPort 3\nHost *\nPort 4", "", ":3 "},
		"exec sets the host":  {"Match exec true\nHostName inner\nMatch host inner\nPort 3", "", "inner:3 "},
		"match final":         {"Host inner\nPort 2\nHost box\nHostName inner", "Match final all\nUser a", "a@inner:2 "},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := homeWith(t, tt.config, "etc/ssh_config", tt.system,
				".ssh/conf.d/.old", "Port 6", ".ssh/conf.d/a", "Port 7\nHost other", ".ssh/conf.d/b", "Host *\nPort 8")
			cfg.Note = func(text string) { t.Error(text) }
			h := inventory.Host{Name: "pve1", Address: "box"}
			own, err := dialer(t, cfg).endpoint(t.Context(), h)
			require.NoError(t, err)
			require.Contains(t, describe(own, cfg.Home), tt.want)

			cfg.SSHProgram = openSSH(t)
			d := dialer(t, cfg)
			asked, err := d.endpoint(t.Context(), h)
			require.NoError(t, err)
			require.Equal(t, own, asked)
			for shape, entry := range d.client.confirmed.entries {
				require.True(t, entry.value, "ssh -G differs for: %s", shape)
			}
		})
	}
}

func TestAHundredHostsCostOneSSHProcess(t *testing.T) {
	var config strings.Builder
	for i := range 100 {
		fmt.Fprintf(&config, "Host n%d\nPort %d\nUser u%d\n", i, 2000+i, i)
	}
	cfg := homeWith(t, config.String(), "etc/ssh_config", "Match final all\nSendEnv LANG\nMatch host other exec true\nPort 1")
	var runs func() int
	cfg.SSHProgram, runs = wrappedSSH(t, quote(openSSH(t))+` "$@"`)
	d := dialer(t, cfg)
	var wg sync.WaitGroup
	for i := range 100 {
		wg.Go(func() {
			ep, err := d.endpoint(t.Context(), inventory.Host{Name: fmt.Sprint("n", i), Address: "127.0.0.1"})
			assert.NoError(t, err)
			assert.Equal(t, 2000+i, ep.port)
		})
	}
	wg.Wait()
	require.Equal(t, 1, runs())
}

func TestSSHWinsWhereItDisagrees(t *testing.T) {
	cfg := homeWith(t, "Port 2")
	cfg.SSHProgram, _ = wrappedSSH(t, `for name; do :; done; printf 'user a\nport 3\nhostname %s.test\n' "$name"`)
	d := dialer(t, cfg)
	for _, address := range []string{"one", "two"} {
		ep, err := d.endpoint(t.Context(), inventory.Host{Name: "pve1", Address: address})
		require.NoError(t, err)
		require.Equal(t, "a@"+address+".test:3", ep.user+"@"+ep.target())
	}
}

func TestConfigThatSSHRejectsIsStillRead(t *testing.T) {
	cfg := homeWith(t, "Match weather fine\nPort 3\nHost *\nPort 2")
	var notes []string
	cfg.SSHProgram, cfg.Note = openSSH(t), func(text string) { notes = append(notes, text) }
	ep, err := dialer(t, cfg).endpoint(t.Context(), inventory.Host{Address: "box"})
	require.NoError(t, err)
	require.Equal(t, 2, ep.port)
	require.Regexp(t, `ssh -G failed.*\n.*Match weather needs a working ssh`, strings.Join(notes, "\n"))
}

func TestUnsafeCommandsOfTheConfigAreRefused(t *testing.T) {
	for _, config := range []string{"ProxyCommand echo %h", "KnownHostsCommand /bin/echo %H", `Match exec "echo %h"`} {
		for _, program := range []string{"", openSSH(t)} {
			cfg := homeWith(t, config)
			cfg.SSHProgram = program
			_, err := dialer(t, cfg).endpoint(t.Context(), inventory.Host{Address: "a;true"})
			require.ErrorContains(t, err, "cannot be passed to a shell")

			require.NoError(t, os.Chmod(cfg.SSHConfigPath, 0o666))
			_, err = dialer(t, cfg).endpoint(t.Context(), inventory.Host{Address: "box"})
			require.ErrorContains(t, err, "other users can write the file")
		}
	}
}
