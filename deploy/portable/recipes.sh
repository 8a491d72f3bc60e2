# Sourced by `prepare`.  The function build_NAME builds Debian's source package NAME in the current
# directory, and installs its static library in $prefix.
# shellcheck shell=bash disable=SC2034,SC2154

# A library follows those that it needs.  A new version of one rebuilds all later ones.
libraries=(zlib pcre2 snappy leveldb fmtlib jemalloc libisal libxcrypt prometheus-cpp protobuf thrift yaml-cpp
  sqlite3 nghttp2 openssl poco libzip)
# Debian 12 has the same upstream version of these, for mirrors that lack the source of Debian 13.
unchanged_libraries=(leveldb)
# Binary packages, of which only the headers are used.
header_packages=(libboost1.83-dev libcli11-dev libhowardhinnant-date-dev libprotozero-dev libvalijson-dev libxxhash-dev nlohmann-json3-dev)

run_cmake() {
  cmake -B out -G Ninja --toolchain "$prefix/toolchain.cmake" --install-prefix "$prefix" -DCMAKE_INSTALL_LIBDIR=lib \
    -DCMAKE_BUILD_TYPE=Release -DCMAKE_{C,CXX}_FLAGS_RELEASE="-O2 -DNDEBUG" -DBUILD_SHARED_LIBS=OFF -DBUILD_TESTING=OFF "$@"
}

with_cmake() {
  run_cmake "$@"
  cmake --build out --target install
}

with_tools() { env CC="$tool-gcc" CXX="$tool-g++" AR="$tool-ar" RANLIB="$tool-ranlib" CFLAGS="-O2 $flags" CXXFLAGS="-O2 $flags" "$@"; }

run_configure() { with_tools ./configure --host="$triple" --prefix="$prefix" --disable-shared "$@"; }

build_fmtlib() { with_cmake -DFMT_TEST=OFF -DFMT_DOC=OFF; }

build_jemalloc() {
  local page=12
  [[ $arch == amd64 ]] || page=16 # some arm64 kernels have pages of 64 KiB
  run_configure --with-version=VERSION --with-lg-page=$page --with-lg-hugepage=21 --disable-doc
  make install_include install_lib_static install_lib_pc
}

# Its own check for Snappy links like a C program, and fails.  Stored tables need Snappy.
build_leveldb() { with_cmake -DLEVELDB_BUILD_{TESTS,BENCHMARKS}=OFF -DHAVE_SNAPPY=ON; }

build_libisal() {
  ./autogen.sh
  run_configure CCASFLAGS=-fPIC # nasm rejects the compiler's flags
  make install-libLTLIBRARIES install-nobase_includeHEADERS install-pkgincludeHEADERS install-pkgconfigDATA
}

build_libxcrypt() {
  ./autogen.sh
  run_configure --disable-werror --disable-obsolete-api --disable-xcrypt-compat-files --enable-hashes=glibc,strong
  make install
  cat debian/copyright.in LICENSING >debian/copyright
}

build_libzip() {
  with_cmake -DBUILD_{TOOLS,REGRESS,OSSFUZZ,EXAMPLES,DOC}=OFF -DENABLE_{BZIP2,GNUTLS,LZMA,MBEDTLS,OPENSSL,ZSTD}=OFF
}

build_nghttp2() {
  autoreconf --install
  run_configure --enable-lib-only
  make -C lib install
}

# The machine's openssl.cnf and modules belong to another version.  Its CAs are used: Red Hat has
# them in one file, and the other distributions in /etc/ssl/certs.
build_openssl() {
  sed -i 's|OPENSSLDIR "/cert.pem"|"/etc/pki/tls/cert.pem"|' include/internal/common.h
  grep -q /etc/pki include/internal/common.h
  with_tools ./Configure "linux-$cpu" --prefix="$prefix" --libdir=lib --openssldir=/etc/ssl \
    no-{shared,dso,module,engine,legacy,autoload-config,apps,tests,docs,quic,cmp,cms,ts}
  make install_dev
}

build_pcre2() {
  autoreconf --install --force
  run_configure
  make install-libLTLIBRARIES install-nodist_includeHEADERS
}

build_poco() {
  with_cmake -DPOCO_UNBUNDLED=ON -DCMAKE_UNITY_BUILD=OFF \
    -DENABLE_{ACTIVERECORD{,_COMPILER},APACHECONNECTOR,DATA{,_MYSQL,_ODBC,_POSTGRESQL,_SQLITE},ENCODINGS}=OFF \
    -DENABLE_{MONGODB,PAGECOMPILER{,_FILE2PAGE},PROMETHEUS,REDIS,XML,ZIP}=OFF -DENABLE_{CRYPTO,JSON,JWT,NETSSL,UTIL}=ON
  cp cmake/FindPCRE2.cmake "$prefix/lib/cmake/Poco"
  # Poco has its own version of PCRE2's Unicode tables, under the same names.
  local library=$prefix/lib/libPocoFoundation.a
  "$tool-nm" --extern-only --defined-only "$library" | awk '$3 ~ /^_pcre2_/ { print $3, "poco" $3 }' >new-names
  "$tool-objcopy" --redefine-syms=new-names "$library"
}

build_prometheus-cpp() { with_cmake -DENABLE_{PULL,PUSH,COMPRESSION,TESTING}=OFF -DUSE_THIRDPARTY_LIBRARIES=OFF; }

build_protobuf() {
  run_cmake -Dprotobuf_{BUILD_TESTS,BUILD_PROTOC_BINARIES,WITH_ZLIB}=OFF
  cmake --build out --target libprotobuf
  for part in libprotobuf protobuf-headers; do cmake --install out --component $part; done
}

# Debian's patch builds the static library only beside the shared one.
build_snappy() {
  with_cmake -DSNAPPY_BUILD_{TESTS,BENCHMARKS}=OFF -DSNAPPY_ENABLE_RTTI=ON -DBUILD_SHARED_LIBS=ON
  rm "$prefix"/lib/libsnappy.so*
}

# The definitions are those of Debian's library, with which the tests run.
build_sqlite3() {
  CPPFLAGS="-DSQLITE_SECURE_DELETE -DSQLITE_USE_URI=1 -DSQLITE_MAX_VARIABLE_NUMBER=250000 -DSQLITE_OMIT_LOAD_EXTENSION" \
    run_configure --disable-{tcl,readline,editline}
  make CROSS_BUILDING=yes lib_install
  cp sqlite3.h "$prefix/include"
}

build_thrift() {
  with_cmake -DBUILD_{COMPILER,TUTORIALS}=OFF -DWITH_{AS3,C_GLIB,JAVA,JAVASCRIPT,NODEJS,PYTHON,LIBEVENT,QT5,OPENSSL,ZLIB}=OFF
}

build_yaml-cpp() { with_cmake -DYAML_CPP_BUILD_{TESTS,TOOLS,CONTRIB}=OFF; }

build_zlib() {
  with_tools ./configure --static --prefix="$prefix"
  make install
}
