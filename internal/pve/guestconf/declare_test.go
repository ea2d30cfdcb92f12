package guestconf_test

import (
	"os"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/stretchr/testify/require"
)

func read(t require.TestingT, name string) string {
	text, err := os.ReadFile("testdata/" + name)
	require.NoError(t, err)
	return string(text)
}

func TestImportOfOddGuests(t *testing.T) {
	for kind, leftOut := range map[guest.Kind][]string{
		vm: {"cipassword", "unused0"},
		ct: {"description", "env", "net1.gw"},
	} {
		source, left := imported(t, guestconf.Parse(kind, read(t, "odd."+string(kind)+".conf")), running)
		require.Equal(t, read(t, "odd."+string(kind)+".hcl"), source)
		require.Equal(t, leftOut, left)
	}
}

func TestDigestIsThatOfTheFile(t *testing.T) {
	require.Equal(t, "12cc9e08fbbf7f0dce8e2c1f86d0f764d251285a", guestconf.Parse(vm, "cores: 1\n").Digest)
}

func FuzzParse(f *testing.F) {
	f.Add(read(f, "odd.vm.conf"))
	f.Add(read(f, "odd.ct.conf"))
	f.Fuzz(func(t *testing.T, text string) {
		for _, kind := range []guest.Kind{vm, ct} {
			have := guestconf.Parse(kind, text)
			guestconf.Declare(have)
			edit, refusals := guestconf.Compare(have, wanted(t, kind, ""), running)
			require.Empty(t, refusals)
			require.Empty(t, calls(edit), "what is not declared is left alone")
		}
	})
}
