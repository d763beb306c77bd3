# Top-level build definition: compiler flags, external libraries, and the order of layers and modules.
project('cairn', 'c', version: '0.5.0', license: 'Apache-2.0', meson_version: '>=1.0.0',
  default_options: ['c_std=gnu17', 'warning_level=2', 'buildtype=debugoptimized',
    'b_ndebug=false', 'b_pie=true'])

cc = meson.get_compiler('c')
fs = import('fs')
assert(fs.read('src/common/base/version.h').contains('VERSION_CAIRN "' + meson.project_version() + '"'),
  'src/common/base/version.h does not match the project version')

add_project_arguments(cc.get_supported_arguments(
  '-Wshadow', '-Wconversion', '-Wstrict-prototypes', '-Wmissing-prototypes', '-Wswitch-enum',
  '-Wvla', '-Wimplicit-fallthrough', '-Wformat=2', '-Wno-gnu-zero-variadic-macro-arguments',
  '-Wno-missing-field-initializers', '-fno-strict-aliasing', '-fno-plt', '-fstack-protector-strong',
  '-fstack-clash-protection', '-fcf-protection', '-D_GNU_SOURCE',
  ), language: 'c')
if get_option('optimization') != '0' # glibc warns without optimization
  # Some compilers predefine it with another value.
  add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=2', language: 'c')
  if get_option('debug') # enough for backtraces, and faster to compile and link
    add_project_arguments('-g1', language: 'c')
  endif
endif
# Only the server uses link-time optimization. The other programs link normally, so the objects are fat.
server_link_args = []
if get_option('whole_server')
  add_project_arguments('-flto', '-ffat-lto-objects', language: 'c')
  add_project_link_arguments('-fno-lto', language: 'c')
  server_link_args = ['-flto', '-flto=auto', '-O2'] # only plain -flto overrides -fno-lto
endif
# Full RELRO: resolve all symbols at startup, then make the relocation tables read-only.
add_project_link_arguments('-Wl,-z,relro,-z,now', language: 'c')
# A crash report identifies its symbols by the build ID.
add_project_link_arguments('-Wl,--build-id', language: 'c')

if get_option('b_sanitize') != 'none'
  # By default, UBSan only prints its finding, and the test passes.
  add_project_arguments('-fno-sanitize-recover=all', language: 'c')
  # With sanitizers, gcc's flow analysis gives false warnings.
  add_project_arguments(cc.get_supported_arguments('-Wno-format-truncation', '-Wno-format-overflow',
    '-Wno-maybe-uninitialized', '-Wno-stringop-overflow'), language: 'c')
endif

if get_option('fuzz')
  # Instrument the libraries too; libFuzzer needs their coverage to guide its mutations.
  # no-prune also reports the comparisons in loop conditions, which test/fuzz/cost.c counts as work.
  add_project_arguments('-fsanitize=fuzzer-no-link', '-fsanitize-coverage=no-prune', language: 'c')
  # Older versions of clang also report NULL + 0, which is harmless. tools/test/fuzz.py fails on the other reports of this check.
  add_project_arguments('-fsanitize-recover=pointer-overflow', language: 'c')
  add_project_link_arguments('-fsanitize=fuzzer-no-link', language: 'c')
endif

# Layers and their modules, lowest first. A module may include only modules that are listed before it
# (docs/internals/architecture.md); tools/check/layers.py enforces this.
layers = {
  'common': ['base', 'env', 'wire', 'metrics', 'os'],
  'network': ['tls', 'http', 'grpc', 'net', 'client', 'objstore'],
  'consensus': ['raft', 'replica', 'wal', 'snap'],
  'store': ['bolt', 'backend', 'schema', 'lease', 'auth', 'mvcc'],
  'member': ['usage', 'health', 'membership', 'apply', 'state_machine', 'core', 'driver', 'peer', 'service',
    'httpapi', 'backup/datadir', 'backup/repository', 'backup/reader', 'backup/uploader', 'integrity', 'autopilot',
    'rescue', 'node', 'startup', 'restore', 'standby'],
  'server': ['audit', 'tracing', 'config', 'certificates', 'process', 'proxy'],
  'tools': ['cli', 'kube', 'utl', 'ctl'],
}
inc_paths = ['.']
add_project_arguments('-fmacro-prefix-map=../src/cmd/=cmd/', language: 'c')
foreach layer, modules : layers
  inc_paths += 'src' / layer
  # Makes __FILE__ in log lines module/file.c, independent of the build directory.
  add_project_arguments('-fmacro-prefix-map=../src/' + layer + '/=', language: 'c')
endforeach
inc = include_directories(inc_paths)

is_static = get_option('static')
if is_static
  add_project_arguments('-DCAIRN_STATIC=1', language: 'c')
  add_project_link_arguments('-static-pie', language: 'c')
  if host_machine.cpu_family() == 'aarch64'
    # -fno-plt adds a GOT entry per function, and the static C library can address only 4,096 entries.
    add_project_arguments('-fplt', language: 'c')
  endif
endif

threads_dep = dependency('threads')
crypto_dep = dependency('libcrypto', version: '>=3.0')
# What we ship has the post-quantum key exchange that etcd negotiates.
ssl_dep = dependency('libssl', version: is_static ? '>=3.5' : '>=3.0')
# Debian has no static ISA-L library, so static builds use the implementation in base/crc32c.
isal_dep = is_static ? declare_dependency() : dependency('libisal')
zlib_dep = dependency('zlib')
zstd_dep = dependency('libzstd')
# Only the load generators and the differential tests use nghttp2.
nghttp2_dep = dependency('libnghttp2', required: get_option('tests') or get_option('fuzz'))
uv_dep = dependency(is_static ? 'libuv-static' : 'libuv')
protobuf_c_dep = dependency('libprotobuf-c')
yaml_dep = dependency('yaml-0.1')
crypt_dep = dependency('libcrypt', required: false)
if not crypt_dep.found()
  crypt_dep = cc.find_library('crypt')
endif
if get_option('b_sanitize') != 'none'
  # The sanitizers' crypt_r interceptor satisfies the linker, which would then drop the real libcrypt.
  crypt_dep = declare_dependency(link_args: '-Wl,--push-state,--no-as-needed,-lcrypt,--pop-state')
endif
# HTTP/1 parser: llhttp if it is installed, otherwise http_parser.
llhttp_dep = dependency('libllhttp', required: is_static)
if llhttp_dep.found()
  http1_dep = declare_dependency(dependencies: llhttp_dep, compile_args: '-DCAIRN_LLHTTP=1')
else
  http1_dep = declare_dependency(dependencies: cc.find_library('http_parser'))
endif
# WebSocket framing. Debian has no static wslay library, so static builds use its source package (subprojects/wslay.wrap).
if is_static
  cmake = import('cmake')
  wslay_options = cmake.subproject_options()
  wslay_options.add_cmake_defines({'WSLAY_CONFIGURE_INSTALL': false, 'CMAKE_POSITION_INDEPENDENT_CODE': true})
  wslay_options.append_compile_args('c', '-fstack-protector-strong', '-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=2')
  wslay_dep = cmake.subproject('wslay', options: wslay_options).dependency('wslay')
else
  wslay_dep = cc.find_library('wslay', has_headers: 'wslay/wslay.h')
endif
cmocka_dep = dependency('cmocka', required: get_option('tests'))
# cmocka 2 deprecates assert_in_range, but Debian 12 and 13 lack its replacements.
cmocka_dep = declare_dependency(dependencies: cmocka_dep, compile_args: '-DCMOCKA_DISABLE_DEPRECATION_WARNINGS')

installed = [] # the targets that `make install` must build
foreach layer, modules : layers
  foreach module : modules
    subdir('src' / layer / module)
  endforeach
endforeach

subdir('src/cmd')
alias_target('installed', installed)

foreach directory : ['sim', 'test']
  if fs.exists(directory / 'meson.build')
    subdir(directory)
  endif
endforeach
