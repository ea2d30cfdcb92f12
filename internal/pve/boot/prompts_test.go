package boot

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestScenarioPromptsAtBoot(t *testing.T) {
	const node = `mkdir -p etc/cryptsetup-keys.d etc/zfs boot/grub proc; : >etc/key; header= installed=none location=prompt
volume() { printf '# a b none\n\na UUID=1 %s' "$*" >etc/crypttab; }
cryptsetup() { echo "$header"; }
query() { case "$*" in *"$installed"*) echo installed ;; esac; }
zfs() { case $4 in encryptionroot) echo rpool ;; *) echo $location ;; esac; }
on_zfs() { echo 'rpool/ROOT / zfs rw' >proc/mounts; }
`
	const asks = "decide passphrase:a"
	here := strings.NewReplacer("/etc/", "etc/", "/boot/", "boot/", "/proc/", "proc/", "dpkg-query", "query")
	for edit, want := range map[string]string{
		"true":                               "",
		"volume":                             asks,
		"volume none luks,discard,initramfs": asks,
		"volume - luks,nofail,initramfs":     asks,
		"volume etc/lost luks":               asks,
		"volume etc/lost luks; : >etc/cryptsetup-keys.d/a.key":                asks,
		"volume etc/lost luks,nofail":                                         "",
		"volume etc/lost luks,noauto":                                         "",
		"volume etc/lost luks,keyscript=/bin/mine":                            "",
		"volume /key:LABEL=stick luks":                                        "",
		"volume etc/key luks":                                                 "",
		"volume /dev/urandom swap":                                            "",
		"volume none tpm2-device=auto":                                        "",
		"volume none luks,keyscript=/bin/mine":                                "",
		"volume none luks,noauto":                                             "",
		"volume none luks,nofail":                                             "",
		"volume none luks,timeout=30":                                         "",
		"volume none tpm2-device=auto,tpm2-pin=yes":                           asks,
		"volume disks luks,keyscript=decrypt_keyctl":                          asks,
		"volume none noauto; echo '/dev/mapper/a /a xfs defaults' >etc/fstab": asks,
		"volume none noauto; echo '/dev/mapper/a /a xfs nofail' >etc/fstab":   "",
		"volume none; touch etc/cryptsetup-keys.d/a.key":                      "",
		"volume none; header='Tokens: 0: clevis'":                             "",
		"volume none; header='Tokens: 0: systemd-tpm2'":                       "",
		"volume none; installed=clevis":                                       "",
		"volume none; installed=clevis header=Tokens:":                        asks,
		"volume none; installed=mandos-client header=Tokens:":                 "",
		"volume etc/key; echo '  cryptomount -u 1' >boot/grub/grub.cfg":       "decide passphrase:/boot",
		"on_zfs":                       "decide passphrase:rpool",
		"on_zfs; location=file:///key": "",
		"on_zfs; echo 'tpm | zfs load-key rpool' >etc/zfs/initramfs-tools-load-key": "",
	} {
		text := "cd " + t.TempDir() + "\n" + node + edit + "\n" + here.Replace(promptsScript)
		r, err := testkit.NewLocal(t).Run(t.Context(), transport.Command{Script: text})
		require.NoError(t, err)
		require.Zero(t, r.Exit, edit)
		found := restartFindings(Ahead{Packages: true}, func(s *State) { s.system = parseFacts(r.Out()) })
		assert.Equal(t, want, found, edit)
	}
}

func TestAnEmptyListIsWarnedOfBeforeANewKernel(t *testing.T) {
	emptyList := func(s *State) { s.system = parseFacts("esp-empty-list") }
	require.Empty(t, restartFindings(Ahead{}, emptyList))
	require.Equal(t, "note boot:pins", restartFindings(Ahead{Packages: true, Kernel: true}, emptyList))
}
