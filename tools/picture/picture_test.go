package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const demo = "$ pxrun apply\r\nplanning\r\n\x1b[1A\r\x1b[JPlan\r\n  \x1b[1mHow long\x1b[m  a < b\r\n\r\n" +
	"Apply it\r\n--state-dir /tmp/x\r\n▸ pve1\r\n0/3  nodes done\r\n\x1b[1A\r\x1b[Jmoved\r\n✓ pve1 ok\r\n" +
	"▸ pve2\r\n✓ pve2 ok\r\n▸ pve3\r\n✓ pve3 ok\r\nDone.\x1b[2m 0:01\x1b[m\r\n\r\nThe lab confirms\r\n"

func TestThePictureShowsTheRunToItsResult(t *testing.T) {
	file := filepath.Join(t.TempDir(), "demo.svg")
	require.NoError(t, run([]string{file}, strings.NewReader(demo)))
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	var picture struct {
		Texts []string `xml:"text"`
	}
	require.NoError(t, xml.Unmarshal(data, &picture))
	require.Equal(t, "$ pxrun apply|⋮|How long|a < b|⋮|▸ pve1|moved|✓ pve1 ok|⋮|✓ pve2 ok|⋮|✓ pve3 ok|Done.|0:01",
		strings.Join(picture.Texts, "|"))
	require.Contains(t, string(data), `<text x="28" y="59" textLength="64" class="bold">How long<`)
}

func TestOtherOutputGivesNoPicture(t *testing.T) {
	for _, c := range []struct{ old, now, want string }{
		{"Done.", "Failed.", "lacks (?m)^Done"},
		{"✓ pve3", "✗ pve3", "lacks (?m)^✓"},
		{"How long", "Steps", "How long"},
		{"[2m", "[35m", "unknown style"},
	} {
		file := filepath.Join(t.TempDir(), "demo.svg")
		require.ErrorContains(t, run([]string{file}, strings.NewReader(strings.Replace(demo, c.old, c.now, 1))), c.want)
		require.NoFileExists(t, file)
	}
}
