# Fills the working directory with the context of an image that has BusyBox and this machine's newest PostgreSQL.
# Its argument is the folder of the programs.
set -euo pipefail
servers=(/usr/lib/postgresql/*/bin/postgres)
bin=$(dirname "${servers[-1]}")
version=$(basename "${bin%/bin}")

busybox=$(find "$1/debian" -type f -path '*/bin/busybox')
install -D "$busybox" root/bin/busybox
for applet in $("$busybox" --list); do
	[ -e "root/bin/$applet" ] || ln -s busybox "root/bin/$applet"
done

programs=("$bin"/{postgres,initdb,pg_ctl,pg_basebackup})
modules=("${bin%/bin}"/lib/{plpgsql,libpqwalreceiver,dict_snowball}.so)
mapfile -t libraries < <(ldd "${programs[@]}" "${modules[@]}" | grep -oP '/\S+(?= \(0x)' | sort -u)
cp -RL --parents "${programs[@]}" "${modules[@]}" "${libraries[@]}" /usr/share/zoneinfo/{UTC,Etc} root
# Without its cache, the loader finds no library outside the standard directories, such as those of a newer GCC.
cp --parents /etc/ld.so.cache root
mkdir -p "root/usr/share/postgresql/$version"
cp -RL "/usr/share/postgresql/$version"/{*.*,extension,timezonesets,tsearch_data} "root/usr/share/postgresql/$version"

mkdir -m 1777 root/tmp
mkdir -p root/etc
echo 'postgres:x:26:26::/tmp:/bin/sh' >root/etc/passwd
chmod -R go+rX root

cat >Containerfile <<END
FROM scratch
COPY root /
USER 26
ENV PATH=$bin:/bin
END
