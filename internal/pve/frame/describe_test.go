package frame_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestCommandsFindsEveryReadOfAScript(t *testing.T) {
	reads := []frame.Read{
		{Name: "plain", Seconds: 5, Command: "uname -r"},
		{Name: "0", Seconds: 5, Command: "cat /proc/uptime"},
		{Name: "lines", Seconds: 300, Command: "sh -c 'echo \"a\nc inner 5 true\n\"'"},
		frame.File("members", "/etc/pve/.members"),
		{Name: "quoted", Seconds: 60, Pmxcfs: true, Command: frame.Grep(`-E '^a'`, "/etc/pve/*.cfg")},
	}
	want := map[string]string{}
	for _, r := range reads {
		want[r.Name] = r.Command
	}
	c := frame.Command(0, reads...)
	require.Equal(t, want, frame.Commands(c))
	c.Script = "ls | {\n" + c.Script + "} 3<&0\n"
	require.Equal(t, want, frame.Commands(c))
	c.Script = "c other 5 true\n"
	require.Nil(t, frame.Commands(c), "the reads of a replaced script do not count")
}
