package snapshot

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/stretchr/testify/require"
)

func lossText(old, recovered *Snapshot) string {
	return strings.Join(lists.Map(old.Losses(recovered), Loss.String), "\n")
}

func TestWhatDiffersBetweenTwoFiles(t *testing.T) {
	const nas, token = "nfs: nas\n\tcontent iso,backup\n", "token:a@pve!ci:0:1::\n"
	for _, c := range []struct{ file, before, after, want string }{
		{"storage.cfg", nas, "nfs: nas\n\tcontent backup,iso\n\tdisable 0\n", ""},
		{"storage.cfg", nas + "\tdisable\n", "nfs: nas\n\tcontent iso\n", "storage nas: is missing disable; differs in content"},
		{"storage.cfg", nas, "dir: new\n", "storage nas: is not restored\nstorage new: is added"},
		{"ha/resources.cfg", "vm: 100\n", "vm: 100\n\tstate started\n", ""},
		{"mapping/usb.cfg", "a\n\tmap node=x\n\tmap node=y\n", "a\n\tmap node=y\n", "USB mapping a: differs in map"},
		{"user.cfg", token, token, "token a@pve!ci: is missing its secret"},
		{"user.cfg", "acl:1:/:a@pve,@b:Boss:\n", "acl:1:/:@b:Boss:\n", "permission Boss of a@pve on /: is not restored"},
	} {
		of := func(text string) *Snapshot {
			s := &Snapshot{Census: Census{}}
			if c.file == "user.cfg" {
				s.Census.addUsers(text)
			} else {
				s.Census.addSections(c.file, text)
			}
			return s
		}
		require.Equal(t, c.want, lossText(of(c.before), of(c.after)), c.before)
	}
}

func TestWhatARestoredGuestLacks(t *testing.T) {
	const saved = "#A note\nmemory: 64\nscsi0: lvm:vm-100-disk-3,size=1G\nciuser: ann\n"
	reduced := keepBackupConfig("vm", saved)
	backups := map[string]Backups{"pbs": {List: []Backup{
		{Guest: 100, Kind: "vm", Time: time.Unix(1e9, 0), Size: 512, Config: reduced, Settings: settingsOf("vm", saved)},
	}}}
	of := func(text string) *Snapshot {
		s := &Snapshot{Census: Census{}, Guests: []Guest{{ID: 100, Kind: "vm"}}, Backups: backups}
		s.Census.addGuest("vm", 100, text)
		return s
	}
	for _, c := range []struct{ sinceBackup, bySite, want string }{
		{"", "", ""},
		{"cores: 2\n", "", "vm 100: is missing cores"},
		{"cores: 2\n", "cores: 2\n", ""},
		{"", "ciuser: bob\n", "vm 100: differs in ciuser"},
		{"unused0: lvm:vm-100-disk-1\n", "", "vm 100: is missing the data of unused0"},
		{"", "unused0: nas:100/vm-100-disk-0.raw\n", ""},
		{"\n[old]\nmemory: 32\n", "", "vm 100: is missing snapshot old"},
	} {
		restored := strings.Replace(reduced, "disk-3", "disk-0", 1) + c.bySite
		require.Equal(t, c.want, lossText(of(saved+c.sinceBackup), of(restored)), c)
	}
}

func TestACensusSaysNothingOfASecret(t *testing.T) {
	for _, key := range []string{"cipassword", "token", "client-key", "keys", "tfa"} {
		one, other := Fields{}, Fields{}
		one.set(key, "S3CRET-one")
		other.set(key, "S3CRET-other")
		require.Equal(t, one, other, key)
		require.NotContains(t, fmt.Sprint(one), "S3CRET")
	}
}

func TestNoBlankGuestIsPromisedBesideItsOldDisks(t *testing.T) {
	for storage, want := range map[string]string{"nas": "vm 100: is not restored", "local": "vm 100: is missing all data"} {
		s := &Snapshot{
			Files:  map[string]string{"storage.cfg": "nfs: nas\n\tserver nas\n\ndir: local\n\tpath /var/lib/vz\n"},
			Guests: []Guest{{ID: 100, Kind: "vm", Config: "scsi0: " + storage + ":100/vm-100-disk-0.raw\n"}},
			Census: Census{"vm 100": {}},
		}
		require.Equal(t, "["+want+"]", fmt.Sprint(s.Losses(s)))
	}
}
