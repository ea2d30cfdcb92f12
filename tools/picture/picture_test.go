package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const demo = "$ pxrun apply\r\nplanning\r\n\x1b[1A\r\x1b[JPlan\r\n  \x1b[1mWhat happens\x1b[m  a < b\r\n\r\n" +
	"Apply it\r\n--state-dir /tmp/x\r\n▸ pve1\r\n0/3  nodes done\r\n\x1b[1A\r\x1b[J" +
	"▸ pve2\r\n1/3  nodes done\r\n  pve2  packages  upgrade \x1b[2m 0:01\x1b[m\r\n\x1b[2A\r\x1b[J▸ pve3\r\nThe lab confirms\r\n"

func TestThePictureShowsTheScreenDuringTheSecondUpgrade(t *testing.T) {
	file := filepath.Join(t.TempDir(), "demo.svg")
	require.NoError(t, run([]string{file}, strings.NewReader(demo)))
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	var picture struct {
		Texts []string `xml:"text"`
	}
	require.NoError(t, xml.Unmarshal(data, &picture))
	require.Equal(t, "$ pxrun apply|⋮|What happens|a < b|⋮|▸ pve1|▸ pve2|1/3|nodes done|pve2|packages|upgrade|0:01",
		strings.Join(picture.Texts, "|"))
	require.Contains(t, string(data), `<text x="28" y="59" textLength="96" class="bold">What happens<`)
}

func TestOtherOutputGivesNoPicture(t *testing.T) {
	for _, c := range []struct{ old, now, want string }{
		{"The lab confirms", "failed", "did not end well"},
		{"packages", "reboot", "upgrade of a second node"},
		{"What happens", "Steps", "in this order"},
		{"[2m", "[35m", "unknown style"},
	} {
		file := filepath.Join(t.TempDir(), "demo.svg")
		require.ErrorContains(t, run([]string{file}, strings.NewReader(strings.Replace(demo, c.old, c.now, 1))), c.want)
		require.NoFileExists(t, file)
	}
}
