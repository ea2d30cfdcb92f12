for f in $(find @dir@/lists -name '*_Packages' -size +1M); do
	mkdir -p @dir@/whole
	mv "$f" @dir@/whole/
	printf 'Package: %s\n\n' "$@" |
		LC_ALL=C awk -v RS= -v ORS='\n\n' '!list { keep[$2]; next }
			{ split(substr($0, 1, index($0, "\n")), first) }
			first[1] != "Package:" || first[2] in keep' \
			- @status@ list=1 "@dir@/whole/${f##*/}" >"$f"
done
