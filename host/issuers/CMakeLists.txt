find_package(OpenSSL 3.0 REQUIRED)
find_package(Poco REQUIRED COMPONENTS Foundation Net JSON Crypto JWT NetSSL)

kvs_library(kvstore_issuers SOURCES discovery.cpp issuer.cpp issuers.cpp key_set.cpp
  LINK kvstore_host kvstore_runtime)
target_link_libraries(kvstore_issuers PRIVATE Poco::JWT Poco::NetSSL Poco::Crypto Poco::Net OpenSSL::SSL
  nlohmann_json::nlohmann_json fmt::fmt)
kvs_optimise_lightly(kvstore_issuers)
