package packages

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestMissingListsAreNotFresh(t *testing.T) {
	const elsewhere = " 500 http://mirror.example.com/x trixie/main amd64 Packages\n"
	for name, c := range map[string]struct {
		origins string
		age     time.Duration
	}{
		"deleted":         {"", neverFetched},
		"only Debian's":   {" 500 http://deb.debian.org/debian trixie/main amd64 Packages\n", neverFetched},
		"fetched":         {" 500 http://download.proxmox.com/debian/pve trixie/pve-no-subscription amd64 Packages\n", time.Minute},
		"another address": {elsewhere + "Pinned packages:\npve-manager:\n" + elsewhere, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := Parse(answers(map[string]frame.Answer{
				"files":   {Text: []byte("/etc/apt/sources.list:deb http://download.proxmox.com/debian/pve trixie pve-no-subscription\n")},
				"origins": {Text: []byte("Package files:\n 100 /var/lib/dpkg/status\n" + c.origins)},
				"age":     {Text: []byte("60\n")},
			}))
			require.NoError(t, err)
			require.Equal(t, c.age, s.ListAge)
		})
	}
}
