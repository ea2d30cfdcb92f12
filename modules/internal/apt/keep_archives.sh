# keep the archives of the run
set -e
digest=$1; shift
for f in "$@"; do
	from=@archives_dir@/$f to=@stock_dir@/archives/$f
	if [ -f "$from" ] && [ ! -f "$to" ]; then ln "$from" "$to" 2>/dev/null || cp "$from" "$to"; fi
done
echo "$digest" >@stock_file@
