tmp=${p%/*}/.pxrun-trial
case $p in /etc/pve/*) until mountpoint -q /etc/pve && touch "$tmp" && rm "$tmp"; do sleep 2; done;; esac
if [ -e saved/directory ]; then
	read -r mode owner <saved/directory
	mkdir -p "$p"
	case $p in /etc/pve/*) ;; *) chown "$owner" "$p"; chmod "00$mode" "$p";; esac
elif [ -e saved/file ] || [ -L saved/file ]; then
	case $p in /etc/pve/*) cat saved/file >"$tmp";; *) cp -aT saved/file "$tmp"; [ -L "$tmp" ] || sync "$tmp";; esac
	mv -fT "$tmp" "$p"
elif [ -d "$p" ] && [ ! -L "$p" ]; then rmdir "$p"
else rm -f "$p"; fi
[ ! -d "${p%/*}/" ] || sync "${p%/*}/"
