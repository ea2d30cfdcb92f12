package pve

import "slices"

// PausedByError reports whether a VM's status says that QEMU has stopped it. After a person's pause it is "paused".
func PausedByError(status string) bool {
	return slices.Contains([]string{"io-error", "internal-error", "guest-panicked", "watchdog"}, status)
}
