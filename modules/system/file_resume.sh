[ -f "$1" ] || [ -d "$1" ] || exit 0
top=/var/backups
[ -O /var ] || top=$HOME/.local/state
mounted "$top/pxrun" && mkdir -p "$top" && umask 077 && mkdir -p "$top/pxrun" || exit
folder=$(mktemp -d "$top/pxrun/resume.XXXXXXXX") || exit
if [ -d "$1" ]; then cp -a -- "$1" "$folder/" && sync -f -- "$folder/"
else replace "$folder/${1##*/}" <"$1"
fi || { rm -rf -- "$folder"; exit 1; }
settle "$top/pxrun" && printf '%s\n' "$folder/${1##*/}"
