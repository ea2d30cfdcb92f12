package readings_test

import (
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/readings"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/assert"
)

func TestMaskRemovesSecretsAndNotes(t *testing.T) {
	for command, texts := range map[string][]string{
		"cat /etc/pve/a.cfg": {
			"#c0ffee", "#/c0ffee", "description: a c0ffee", "\tcomment a c0ffee", "\tcomment :) c0ffee", "cipassword: c0ffee", "args: -x c0ffee",
			"lxc.environment = A=c0ffee", "pve1/lxc/1.conf:env: A=c0ffee", "lxc.hook.mount: /bin/a c0ffee", "smbios1: uuid=1,serial=c0ffee",
			"\tpassword a c0ffee", "\tfreenas_password c0ffee", "\toptions ro,pass=a,,c0ffee", "\tkey = c0ffee", "rgw admin password = c0ffee",
			"\tmap node=a,description=my c0ffee", "exec_ping: /bin/a c0ffee", "0 1 * * 6 root vzdump --notes-template 'a c0ffee'",
			"http_proxy: me:c0ffee@proxy", `command="c0ffee" ssh-rsa AAAAc0ffee c0ffee`, "/etc/apt/a.list:deb http://a b # c0ffee",
		},
		"cat /etc/pve/ceph.conf":      {"a = b ; c0ffee", "rgw ldap bind = c0ffee"},
		"cat /etc/pve/storage.cfg":    {"\tchap_login c0ffee", "\toptions user=me%c0ffee"},
		"cat /etc/pve/jobs.cfg":       {"\tscript /bin/a c0ffee"},
		"cat /etc/pve/datacenter.cfg": {"own: c0ffee"},
		"cat /etc/grub.d/a":           {"|password_pbkdf2 root c0ffee", "|# c0ffee", "|\tlinux /vmlinuz ro unlock=c0ffee", `|GRUB_CMDLINE_LINUX="a.pin=c0ffee"`},
		"cat /etc/pve/user.cfg":       {"user:a@pve:1:0:::::c0ffee:", "pool:a:c0ffee:100::"},
		"cat /etc/network/interfaces": {
			"conf \twpa-psk c0ffee", "conf \tup a c0ffee", "conf \tup a c0ffee post-up b", "conf \tpost-up a \\\nconf \tc0ffee", "hook /a.sh A=c0ffee",
			"conf \tovs_options options:psk=c0ffee", "conf \twpa-pin c0ffee",
		},
		"cat /etc/pve/vzdump.cron": {
			"0 1 * * 6 root vzdump 100 --all 1&&curl https://host/c0ffee", "@daily root curl host/c0ffee", "PING=https://host/c0ffee",
			"0 1 * * 6 root vzdump --script 'ping c0ffee'",
		},
		"ps -e -o pid,comm,args": {" 12 apt-get apt-get -o A=c0ffee"},
		"systemctl list-units":   {"run-1.service loaded failed failed /bin/a c0ffee"},
		"other": {
			"'https://me:a@c0ffee@host/a.deb' a.deb 1", "https://host/a?b=c0ffee", "500 https://host/c0ffee0123456789/deb stable",
			`[{"notes":"a \"b\" c0ffee"}]`, `{"MESSAGE":"a password=c0ffee"}`, "netroot=iscsi:me:c0ffee@host", "pve2c-c0ffee0123",
			"$5$a$c0ffee", "UPID:a: command 'a -p c0ffee' failed", "a --password c0ffee", "c0ffee" + strings.Repeat("A", 37) + "=",
			"-----BEGIN PRIVATE KEY-----\n" + strings.Repeat("c0ffee", 10) + "\n-----END PRIVATE KEY-----",
		},
	} {
		for _, text := range texts {
			assert.NotContains(t, readings.Mask(readings.Question{Command: command}, text, &secret.Redactor{}), "c0ffee")
		}
	}
}

func TestMaskRemovesEncodedSecretsOfTheSite(t *testing.T) {
	const password = "open sesame/42!"
	for _, form := range []string{password, url.QueryEscape(password), base64.StdEncoding.EncodeToString([]byte(password))} {
		assert.NotContains(t, readings.Mask(readings.Question{}, "a "+form, secret.NewRedactor(secret.New(password))), form)
	}
}

func TestMaskKeepsWhatParsersNeed(t *testing.T) {
	for _, text := range []string{
		"  token: 3000", "#/etc/pve/nodes/pve1/", "#pci", "#pci 0", "|### BEGIN custom.cfg ###", "|# GRUB Environment Block", "|if a ; then",
		"passwd 1:4.17 installed", "Inst passwd [1] (2 Debian [amd64])",
		"install passwd 1:4.17", "  passwd (1 => 2)", "  base-passwd libc6", "passwd:amd64 1", "passwordauthentication no",
		"pool:a::100::", "conf \tpost-up systemctl restart frr", "http://deb.debian.org/debian/pool/a.deb", `{"a": "b #1"}`,
	} {
		command := "cat /etc/network/interfaces user.cfg pci"
		if strings.Contains(text, "passwd") {
			command = "apt-get"
		}
		assert.Equal(t, text, readings.Mask(readings.Question{Command: command}, text, &secret.Redactor{}))
	}
}

func TestPrivateAnswersAreWithheld(t *testing.T) {
	var r readings.Recorder
	for _, c := range []transport.Command{
		{Script: "cat /etc/pve/priv/a"}, {Argv: []string{"cat", "/var/lib/pxrun/runs/a"}}, {Request: &transport.Request{SecretAnswer: true}},
	} {
		r.Record("status", transport.Traced{Command: c, Result: transport.Result{Stdout: []byte("c0ffee")}})
	}
	reads := r.Masked(&secret.Redactor{})
	assert.Len(t, reads, 3)
	assert.NotContains(t, fmt.Sprint(reads), "c0ffee")
}

func TestTheLogHasEachAnswerOfACheckOnce(t *testing.T) {
	var text strings.Builder
	log := readings.Log(slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug})), &secret.Redactor{}, &secret.Redactor{})
	traced := transport.Traced{
		Command: frame.Command(0, frame.File("ha_rules", "/a"), frame.File("own", "/b")),
		Result:  frame.Join(map[string]frame.Answer{"ha_rules": {Text: []byte("one\nunknown")}, "own": {Text: []byte("c0ffee")}}),
	}
	log(traced)
	log(traced)
	assert.Equal(t, 1, strings.Count(text.String(), "unknown"))
	assert.NotContains(t, text.String(), "c0ffee")
}

func TestACredentialIsMaskedInAllPlaces(t *testing.T) {
	for _, source := range []string{
		"\tpassword C0ffee42", "\tchap_login C0ffee42", "cipassword: c0ffee42", "#password: c0ffee42", "a password = 'c0ffee42'",
		"a https://me:c0ffee42@host/a", "a me:c0ffee42@host.lan", "a https://host/?token=c0ffee42&b=1", `{"secret":"c0ffee42"}`,
		"a --password c0ffee42 in /c0ffee42", "http_proxy: http://me:c0ffee42@proxy",
	} {
		var r readings.Recorder
		for command, output := range map[string]string{
			"cat /etc/pve/storage.cfg": source + "\n\tcomment on local-lvm",
			"a":                        "name: myc0ffee42\ntags: a;c0ffee42\nno /mnt/c0ffee42/a on local-lvm",
		} {
			r.Record("status", transport.Traced{
				Host: "c0ffee42", Command: transport.Command{Script: command}, Result: transport.Result{Stdout: []byte(output)},
			})
		}
		report := fmt.Sprint(r.Masked(&secret.Redactor{}))
		assert.NotContains(t, report, "0ffee42", source)
		assert.Contains(t, report, "local-lvm", source)
	}
}

func TestMaskKeepsABackupJobOfCron(t *testing.T) {
	const job = "0 1 * * sat  root vzdump 100 101 --quiet 1 --storage nas --exclude 102,103 --node pve1"
	assert.Equal(t, job, readings.Mask(readings.Question{Command: "cat /etc/pve/vzdump.cron"}, job, &secret.Redactor{}))
}

func TestATokenInARepositoryPathIsMaskedInAllPlaces(t *testing.T) {
	const public = "'http://deb.debian.org/debian-security/pool/main/libgcrypt20/libgcrypt20_1_amd64.deb'"
	for _, token := range []string{"c0ffee0123456789abcd", "c0ffee1234", "Ab-c0ffee_x-Yz=", "c0ffee12-0000-4000-8000-0123456789ab"} {
		file := strings.NewReplacer("_", "%5f", "=", "%3d").Replace(token)
		output := "deb https://host/" + token + "/debian trixie main\nhost_" + file + "_debian_dists_trixie_InRelease\n" + public
		var r readings.Recorder
		r.Record("status", transport.Traced{Command: transport.Command{Script: "a"}, Result: transport.Result{Stdout: []byte(output)}})
		report := fmt.Sprint(r.Masked(&secret.Redactor{}))
		assert.NotContains(t, report, "c0ffee")
		assert.Contains(t, report, public)
	}
}
