# Prints "prompt NAME" for each encrypted volume at which the boot waits until a person types a passphrase.

# These two functions judge the line of /etc/crypttab in $name, $source, $key and $options.
holds_up_boot() {
	case ,$options, in
	*,initramfs,*) ;;
	*,noauto,* | *,nofail,* | *,_netdev,* | *,timeout=[1-9]*)
		grep -E "^/dev/mapper/${name}[[:space:]]" /etc/fstab | grep -qvE 'noauto|nofail|_netdev'
		;;
	esac
}
asks_a_person() {
	case ,$options, in
	*,tpm2-pin=[1ty]* | *decrypt_keyctl* | *decrypt_gnupg*) return 0 ;;
	*,tpm2-device=* | *,keyscript=* | *,try-empty-password*) return 1 ;;
	esac
	# systemd-cryptsetup asks if the key file is missing. A file on another device (FILE:DEVICE) is taken to exist.
	case ${key:-none} in
	none | -) key=/etc/cryptsetup-keys.d/$name.key ;;
	*:*) return 1 ;;
	esac
	[ ! -e "$key" ] || return
	# Only the header of LUKS2 lists its tokens. Without that list, an installed clevis is taken to be in use.
	clevis='clevis*'
	case $(cryptsetup luksDump "$(findfs "$source" || echo "$source")" --disable-locks) in
	*clevis* | *systemd-tpm2*) return 1 ;;
	*Tokens:*) clevis= ;;
	esac
	! dpkg-query -W -f '${db:Status-Status}\n' mandos-client ${clevis:+"$clevis"} | grep -qx installed
}
grep -sv '^[[:space:]]*#' /etc/crypttab | while read -r name source key options; do
	[ -n "$source" ] || continue
	echo "encrypted $name"
	if holds_up_boot && asks_a_person; then echo "prompt $name"; fi
done 2>/dev/null
# GRUB asks for itself if /boot is encrypted.
if grep -qs '^[[:space:]]*cryptomount -u' /boot/grub/grub.cfg; then echo prompt /boot; fi
# The initramfs asks for the key of a root file system on ZFS, unless a script of the site loads the key.
if grep -qs ' / zfs ' /proc/mounts && ! grep -qrs load-key /etc/zfs/initramfs-tools-load-key* /etc/initramfs-tools/scripts; then
	root=$(zfs list -H -o encryptionroot /)
	if [ "$(zfs list -H -o keylocation "$root")" = prompt ]; then echo "prompt $root"; fi
fi 2>/dev/null
