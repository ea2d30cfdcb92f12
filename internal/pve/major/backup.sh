[ -e /etc/pve/.version ] || { echo '/etc/pve is not mounted' >&2; exit 1; }
rm -rf partial; mkdir partial
tar -czf partial/etc.tar.gz --one-file-system -C /etc . || [ $? = 1 ]
tar -czf partial/pve.tar.gz -C /etc/pve . || [ $? = 1 ]
sqlite3 /var/lib/pve-cluster/config.db '.timeout 20000' '.backup partial/config.db'
sync partial/* partial
mv partial "$(date -u +%Y%m%dT%H%M%SZ)"
sync .
