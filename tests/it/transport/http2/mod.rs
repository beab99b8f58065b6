//! Tests that write HTTP/2 frames themselves, to send what no client library at hand would.

mod authority;
mod connection;
mod data_frames;
mod encoder;
mod protocol_errors;
