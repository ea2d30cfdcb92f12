#!/bin/sh
# page.sh PXRUN FILE.webp: photographs the page of a simulated cluster, which pxrun serve shows on loopback.
set -eu
pxrun=$(realpath "$1") picture=$(realpath -m "$2")
browser=$(command -v chromium || command -v chromium-browser) || { echo "page.sh: install Chromium" >&2; exit 1; }
sandbox=
[ "$(id -u)" != 0 ] || sandbox=--no-sandbox # Chromium has none for root

work=$(mktemp -d) server=
export PXRUN_STATE_DIR="$work/state"
mkdir "$work/office" && cd "$work/office"
finish() {
	[ -z "$server" ] || { kill "$server"; wait "$server"; } || :
	"$pxrun" lab down >/dev/null || :
	rm -rf "$work"
}
trap finish EXIT
trap 'exit 130' INT TERM

"$pxrun" init --example three-nodes >/dev/null
"$pxrun" lab up --formed --detach >/dev/null
mkfifo "$work/output"
"$pxrun" serve --lab --listen 127.0.0.1:0 --no-schedules >"$work/output" &
server=$!
exec 3<"$work/output" # it stays open, since the server goes on writing
link=$(sed -n '/^Sign in/{s/.* //p;q}' <&3)
[ -n "$link" ]

# The page says that it is reading until the server has read the cluster; on a lab that takes a fraction of this.
sleep 3

# Without scripts the page is complete once it has loaded, and opens no live stream.
mkdir -p "$work/browser/Default"
echo '{"profile":{"default_content_setting_values":{"javascript":2}}}' >"$work/browser/Default/Preferences"
"$browser" --headless ${sandbox:+"$sandbox"} --user-data-dir="$work/browser" --disable-gpu --hide-scrollbars \
	--host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' --disable-component-update --disable-lcd-text \
	--window-size=1000,820 --screenshot="$work/page.webp" "$link&next=/clusters/office/lab" 2>"$work/log"
[ -s "$work/page.webp" ] || { cat "$work/log" >&2; exit 1; }
cp "$work/page.webp" "$picture"
