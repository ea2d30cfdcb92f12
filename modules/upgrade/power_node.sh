echo "boot $(cat /proc/sys/kernel/random/boot_id)"
running_guests || exit 1
for d in /var/lib/ceph/mon/*; do [ ! -d "$d" ] || echo monitor; done
[ ! -L /etc/ceph/ceph.conf ] || echo ceph
[ ! -d @schedule@ ] || echo ordered
[ ! -e @powering_off@ ] || echo going
systemctl is-system-running
systemctl is-active pve-ha-lrm pve-ha-crm
echo record
[ ! -e @record@ ] || cat @record@
