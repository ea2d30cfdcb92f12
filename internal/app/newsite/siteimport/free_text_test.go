package siteimport

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

func TestFreeTextIsWhatMayHideAPassword(t *testing.T) {
	text := cty.StringVal
	header := func(name, value string) cty.Value { return cty.ObjectVal(map[string]cty.Value{name: text(value)}) }
	for _, c := range []struct {
		module, name string
		value        cty.Value
		isFree       bool
	}{
		{"user", "comment", text("otter"), true},
		{"user", "email", text("ann@example.com"), false},
		{"realm", "comment", text("Company login"), false},
		{"realm", "tfa", text("type=yubico,id=1,key=otter"), true},
		{"realm", "tfa", text("type=oath"), false},
		{"vm", "args", text("-spice otter"), true},
		{"vm", "smbios1", text("serial=b3R0ZXI=,base64=1"), true},
		{"vm", "hookscript", text("local:snippets/a.sh"), false},
		{"container", "lxc.init.cmd", text("/bin/app otter"), true},
		{"container", "lxc.idmap", text("u 0 100000 65536"), false},
		{"storage", "mount_options", text("vers=3,pass=otter"), true},
		{"storage", "mount_options", text("vers=4.2"), false},
		{"backup_job", "notes", text("{{guestname}} ({{vmid}})"), false},
		{"notification_target", "url", text("https://ntfy.sh/otter"), true},
		{"notification_target", "url", text("https://otter@ntfy.sh/"), true},
		{"notification_target", "url", text("https://ntfy.sh/{{ secrets.topic }}"), false},
		{"notification_target", "body", text(`{"topic": "otter"}`), true},
		{"notification_target", "headers", header("X-Topic", "otter"), true},
		{"notification_target", "headers", header("Content-Type", "application/json"), false},
		{"notification_target", "headers", header("Authorization", "Bearer {{ secrets.token }}"), false},
	} {
		require.Equal(t, c.isFree, isFreeText(c.module, c.name, c.value), "%s %s %#v", c.module, c.name, c.value)
	}
}
