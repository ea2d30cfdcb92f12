package boot

// platform has the names of UEFI boot loaders that depend on the architecture.
type platform struct {
	// suffix ends the names of EFI programs, as in grubx64.efi.
	suffix                  string
	grubTarget, grubPackage string
}

func (l loader) platform() platform {
	if l.last("machine") == "aarch64" {
		return platform{suffix: "aa64", grubTarget: "arm64-efi", grubPackage: "grub-efi-arm64"}
	}
	return platform{suffix: "x64", grubTarget: "x86_64-efi", grubPackage: "grub-efi-amd64"}
}

// efi completes the name of an EFI program, such as "proxmox/grub".
func (l loader) efi(stem string) string { return stem + l.platform().suffix + ".efi" }

func (l loader) systemdBootFile() string { return l.efi("systemd/systemd-boot") }
func (l loader) removableFile() string   { return l.efi("boot/boot") }
