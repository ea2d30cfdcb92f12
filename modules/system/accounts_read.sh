# read who has access
echo "login $PXRUN_LOGIN"
echo nodes $(ls /etc/pve/nodes 2>/dev/null)
grep -H '' /etc/passwd /etc/group || exit
grep -asH '' /root/.ssh/id_rsa.pub
for f in /etc/sudoers /etc/sudoers.d/*; do
	if [ -f "$f" ]; then grep -aH '' "$f"; fi
done
cut -d : -f 6 /etc/passwd | sort -u | while read -r home; do
	timeout 5 grep -asH '^[^#]' "${home%/}/.ssh/authorized_keys" "${home%/}/.ssh/authorized_keys2"
	if [ $? -gt 2 ]; then echo "unread $home"; fi
done
