package packages

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/stretchr/testify/require"
)

func TestTheBootLoaderDecidesTheNextKernel(t *testing.T) {
	const older, newer = "6.17.2-1-pve", "6.17.4-1-pve"
	both := []string{older, newer}
	for name, c := range map[string]struct {
		pin, override string
		selected      []string
		rejected      bool
		next, settled string
	}{
		"unreadable":               {pin: older, next: older, settled: older},
		"a lost pin":               {pin: older, selected: []string{newer}, next: newer, settled: older},
		"lost on the second ESP":   {pin: older, selected: both, next: newer, settled: older},
		"an ESP with a former pin": {selected: both, next: older, settled: newer},
		"the admin's GRUB_DEFAULT": {selected: []string{older}, next: older, settled: older},
		"the firmware":             {pin: older, override: "firmware", selected: []string{newer}, next: newer, settled: newer},
		"a lost pin on a bad one":  {pin: newer, rejected: true, selected: []string{older}, next: older, settled: older},
	} {
		b := Boot{Running: older, Kernels: both, Initramfs: both, Pin: c.pin}
		for _, version := range c.selected {
			b.Choices = append(b.Choices, kernel.Choice{Kernel: version, Menu: both, Override: c.override})
		}
		if c.rejected {
			b.Rejected = Rejections{RejectKernel(older, newer)}
		}
		require.Equal(t, c.next, b.Next(), name)
		require.Equal(t, c.settled, b.WithCorrectedPin().Next(), name)
		require.Equal(t, c.next == c.settled, b.SamePinAndLoader(b.WithCorrectedPin()), name)
		require.Equal(t, c.rejected, b.RejectedNext() != "", name)
	}
}
