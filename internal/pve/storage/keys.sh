for f in /etc/pve/priv/storage/*.enc /etc/pve/priv/ceph/*.keyring /etc/pve/priv/ceph/*.secret; do
	[ -s "$f" ] || continue
	key=$(tr -d ' \t\r\\' <"$f") || exit 2
	case $f in
	*.enc) key=${key#*'"data":'}; key=${key#*'"'}; key=${key%%'"'*} ;;
	*.keyring) key=$(printf '%s\n' "$key" | grep -E '^(\[|key=)') ;;
	esac
	echo "$(printf %s "$key" | sha256sum) $f"
done
