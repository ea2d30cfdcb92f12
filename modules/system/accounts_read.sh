# read who has access
echo "login $PXRUN_LOGIN"
echo nodes $(ls /etc/pve/nodes 2>/dev/null)
grep -H '' /etc/passwd /etc/group || exit
grep -asH '' /root/.ssh/id_rsa.pub
# Each takes a path, and the files that have included it. sudo skips names with a dot or a tilde in a folder.
sudo_folder() {
	for f in "${1%/}"/*; do
		case ${f##*/} in *.* | *~) ;; *) sudo_file "$f" "$2" ;; esac
	done
}
sudo_file() {
	case $2 in *"<$1>"*) return ;; esac
	[ -f "$1" ] && [ ${#2} -lt 2000 ] || return
	echo "sudoers:$1"
	grep -aH '' "$1"
	grep -aE '^[[:blank:]]*[@#]include(dir)?[[:blank:]]' "$1" | while read -r verb path; do
		path=$(printf '%s\n' "$path" | sed -e 's/["\\]//g' -e "s/%h/$(hostname -s)/g")
		case $path in /*) ;; *) path=${1%/*}/$path ;; esac
		case $verb:${path%/} in
		*dir:/etc/sudoers.d) ;;
		*dir:*) sudo_folder "$path" "$2<$1>" ;;
		*) sudo_file "$path" "$2<$1>" ;;
		esac
	done
}
sudo_file /etc/sudoers ''
sudo_folder /etc/sudoers.d ''
cut -d : -f 6 /etc/passwd | sort -u | while read -r home; do
	timeout 5 grep -asH '^[^#]' "${home%/}/.ssh/authorized_keys" "${home%/}/.ssh/authorized_keys2"
	if [ $? -gt 2 ]; then echo "unread $home"; fi
done
