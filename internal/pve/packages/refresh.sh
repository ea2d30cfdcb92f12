# refresh the package lists
age=$(@list_age@)
[ "$age" -le "$1" ] || exit 0
fetched=$(stat -c %Y @lists_dir@)
if LC_ALL=C timeout -s KILL 120 apt-get -q -o APT::Update::Error-Mode=any update >/dev/null; then
	exec touch -c @lists_dir@
fi
touch -c -d "@$((fetched - $1 - 1))" @lists_dir@
exit 1
