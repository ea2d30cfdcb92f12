add_rejected() {
	{ if [ -e "$1" ]; then cat "$1"; fi && printf %s "$2"; } >"$1.bak" && { sync "$1.bak" || true; } && mv "$1.bak" "$1"
}
entry=@entry@
share_rejection() { add_rejected @shared@ "$entry"; }
reject_kernel() (
	umask 022
	add_rejected @rejected@ "$entry" || exit 1
	add_rejected @pins@ @preferences@ || exit 1
)
stay_on_kernel() (
	good=@good@ f=@lasting_pin@
	if [ "$1" = "$good" ]; then exit 0; fi
	printf 'kernels %s\nbefore %s\ndone\n' "$good" "$1" >"$f.new" && sync "$f.new" && mv "$f.new" "$f"
)
