(
	end=@end@
	until @tests@; do
		[ "$(date +%s)" -lt "$end" ] || { echo "no answer in time" >&2; exit 1; }
		@login@
		sleep 3
	done
)
