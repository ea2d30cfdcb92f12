set -e
backup=@backup@
mkdir -p @sources_dir@
if [ ! -e @switched@ ]; then
	rm -rf "$backup"
	mkdir -p "$backup"
	for f in /etc/apt/sources.list /etc/apt/sources.list.d @lvm_conf@; do
		if [ -e "$f" ]; then cp -RLp "$f" "$backup/"; fi
	done
	sync -f "$backup"
fi
rewrite @switched@ @list_packages@
cp -RPp @staging@/lists/*_* @live_lists@/
