claims() (
	cd /etc/pve && [ -r .vmlist ] || exit 1
	grep -l "^\"$1\":" .vmlist
	grep -lsE "^(vm|ct): *$1 *\$" ha/resources.cfg
	grep -lsE "^local: *$1-" replication.cfg
	grep -lsE "/vms/$1[:,]|^pool:.*[:,]$1[:,]" user.cfg
	[ ! -e "firewall/$1.fw" ] || echo "firewall/$1.fw"
)
