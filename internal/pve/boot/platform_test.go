package boot

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/stretchr/testify/require"
)

func TestGrubOnARM(t *testing.T) {
	names := strings.NewReplacer("x64", "aa64", "X64", "AA64", "x86_64", "arm64")
	sound := "machine aarch64\n" + names.Replace(signedGrub)
	s := State{
		Boot:      packages.Boot{Kernels: []string{"7.0"}},
		loader:    parseLoader(sound),
		installed: map[string]string{"grub-efi-arm64": "2.12"},
	}
	require.Empty(t, s.surveyLoader())
	require.Empty(t, s.proveLoader())
	require.True(t, s.loader.startsCurrentGrub())

	s.loader = parseLoader(sound + "sum old  /boot/efi/EFI/proxmox/grubaa64.efi")
	require.Contains(t, s.proveLoader()[0].Repair.Script, "--target=arm64-efi")

	s.installed = nil
	s.loader = parseLoader(strings.Replace(sound, "removable\n", "", 1))
	require.Regexp(t, "BOOTAA64.efi.*grub-efi-arm64", s.surveyLoader()[0].Repair.Script)
	require.Contains(t, s.surveyLoader()[1].Repair.Script, "grub-efi-arm64")
}
