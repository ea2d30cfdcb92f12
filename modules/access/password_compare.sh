set -e
cd /etc/pve/priv
stored=
if [ -e shadow.cfg ]; then
	while IFS=: read -r name hash rest; do
		if [ "$name" = "$1" ]; then stored=$hash; fi
	done <shadow.cfg
fi
case $stored in '$5$'?*'$'*) ;; *) exit 0 ;; esac
salt=${stored#???}
given=$(openssl passwd -5 -salt "${salt%%'$'*}" -stdin)
if [ "$given" = "$stored" ]; then echo same; fi
