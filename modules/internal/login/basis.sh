# find the files that a login rests on
user=${PXRUN_LOGIN#* } home=/root
echo "login $PXRUN_LOGIN"
echo "answered $PXRUN_ANSWERED"
set -- /etc/ssh /etc/ssh/* /etc/ssh/sshd_config.d/* /etc/network/interfaces /root /root/.ssh /root/.ssh/* /root/.bashrc
if [ "${user:-root}" != root ] && entry=$(getent passwd "$user"); then
	home=${entry%:*} && home=${home##*:}
	printf 'passwd %s\n' "$entry"
	set -- "$@" "${home%/*}" "$home" "$home/.ssh" "$home"/.ssh/* "$home/.bashrc"
fi
for f; do if [ -L "$f" ]; then printf 'link %s\nto ' "$f"; readlink -m -- "$f"; fi; done
if [ -e @open_link@ ]; then echo trial; fi
LC_ALL=C grep -ahiE -e '^[[:space:]]*(Include|Host[KC]|Authorized|TrustedUser|RevokedKeys|ForceCommand)' \
	-e '^[^#]*pam_.*[[:space:]=]/' -e '^([^#]*[[:space:]])?(\.|source)[[:space:]]' @sshd_config@ @sshd_config@.d/* \
	/etc/pam.d/sshd /etc/pam.d/sudo /etc/pam.d/common-* "$home/.bashrc" 2>/dev/null
exit 0
