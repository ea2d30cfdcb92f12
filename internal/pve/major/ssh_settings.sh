# Prints FILE:LINE:TEXT for the SSH settings whose syntax OpenSSH 10 has changed.
# Arguments: the program, the folder of relative includes, a file, and a mark for each level of inclusion.
scan() {
	[ -f "$3" ] && [ ${#4} -le 16 ] || return 0
	grep -aHnioE '^\s*(hostkey|pubkey|hostbased|casignature)(accepted)?(algorithms|keytypes)[^#]*' "$3" || [ $? = 1 ] || return
	# The client now expands tokens here, and fails on unknown ones. The values may be secret, and stay on the node.
	if [ "$1" = ssh ]; then
		grep -aHnioE '^\s*(include|setenv|user)[[:space:]=][^#]*' "$3" | sed 's/%[%CLdhijklnpru]//g' | grep % | cut -d: -f1,2 | sed 's/$/:%/'
	fi
	grep -aioE '^\s*include[[:space:]=][^#]*' "$3" | sed -E 's/^\s*\w+[[:space:]=]+//' | grep -oE '"[^"]*"|[^[:space:]]+' | tr -d "\"'" |
		while read -r pattern; do
			case $pattern in
			/*) ;;
			\~/*) pattern=/root/${pattern#*/} ;;
			*) pattern=$2/$pattern ;;
			esac
			for file in $pattern; do
				scan "$1" "$2" "$file" "$4." || exit
			done
		done
}
IFS=
scan sshd /etc/ssh /etc/ssh/sshd_config && scan ssh /etc/ssh /etc/ssh/ssh_config && scan ssh /root/.ssh /root/.ssh/config
