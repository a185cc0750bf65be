import { choice, message } from '../message.ts';
import { ResponseHeader } from './header.ts';

const UserAddOptions = message('UserAddOptions', { no_password: [1, 'bool'] });

export const Permission = message('Permission', {
  permType: [1, choice('READ', 'WRITE', 'READWRITE')],
  key: [2, 'bytes'],
  range_end: [3, 'bytes'],
});

export const AuthEnableRequest = message('AuthEnableRequest', {});
export const AuthDisableRequest = message('AuthDisableRequest', {});
export const AuthStatusRequest = message('AuthStatusRequest', {});

export const AuthenticateRequest = message('AuthenticateRequest', {
  name: [1, 'string'],
  password: [2, 'string'],
});

export const AuthUserAddRequest = message('AuthUserAddRequest', {
  name: [1, 'string'],
  password: [2, 'string'],
  options: [3, UserAddOptions],
  hashedPassword: [4, 'string'],
});

export const AuthUserGetRequest = message('AuthUserGetRequest', { name: [1, 'string'] });
export const AuthUserListRequest = message('AuthUserListRequest', {});
export const AuthUserDeleteRequest = message('AuthUserDeleteRequest', { name: [1, 'string'] });

export const AuthUserChangePasswordRequest = message('AuthUserChangePasswordRequest', {
  name: [1, 'string'],
  password: [2, 'string'],
  hashedPassword: [3, 'string'],
});

export const AuthUserGrantRoleRequest = message('AuthUserGrantRoleRequest', {
  user: [1, 'string'],
  role: [2, 'string'],
});

export const AuthUserRevokeRoleRequest = message('AuthUserRevokeRoleRequest', {
  name: [1, 'string'],
  role: [2, 'string'],
});

export const AuthRoleAddRequest = message('AuthRoleAddRequest', { name: [1, 'string'] });
export const AuthRoleGetRequest = message('AuthRoleGetRequest', { role: [1, 'string'] });
export const AuthRoleListRequest = message('AuthRoleListRequest', {});
export const AuthRoleDeleteRequest = message('AuthRoleDeleteRequest', { role: [1, 'string'] });

export const AuthRoleGrantPermissionRequest = message('AuthRoleGrantPermissionRequest', {
  name: [1, 'string'],
  perm: [2, Permission],
});

export const AuthRoleRevokePermissionRequest = message('AuthRoleRevokePermissionRequest', {
  role: [1, 'string'],
  key: [2, 'bytes'],
  range_end: [3, 'bytes'],
});

export const AuthStatusResponse = message('AuthStatusResponse', {
  header: [1, ResponseHeader],
  enabled: [2, 'bool'],
  authRevision: [3, 'uint64'],
});

export const AuthenticateResponse = message('AuthenticateResponse', {
  header: [1, ResponseHeader],
  token: [2, 'string'],
});

export const AuthUserGetResponse = message('AuthUserGetResponse', {
  header: [1, ResponseHeader],
  roles: [2, 'string', 'repeated'],
});

export const AuthUserListResponse = message('AuthUserListResponse', {
  header: [1, ResponseHeader],
  users: [2, 'string', 'repeated'],
});

export const AuthRoleGetResponse = message('AuthRoleGetResponse', {
  header: [1, ResponseHeader],
  perm: [2, Permission, 'repeated'],
});

export const AuthRoleListResponse = message('AuthRoleListResponse', {
  header: [1, ResponseHeader],
  roles: [2, 'string', 'repeated'],
});

// Responses that contain only a header.

const done = { header: [1, ResponseHeader] } as const;

export const AuthEnableResponse = message('AuthEnableResponse', done);
export const AuthDisableResponse = message('AuthDisableResponse', done);
export const AuthUserAddResponse = message('AuthUserAddResponse', done);
export const AuthUserDeleteResponse = message('AuthUserDeleteResponse', done);
export const AuthUserChangePasswordResponse = message('AuthUserChangePasswordResponse', done);
export const AuthUserGrantRoleResponse = message('AuthUserGrantRoleResponse', done);
export const AuthUserRevokeRoleResponse = message('AuthUserRevokeRoleResponse', done);
export const AuthRoleAddResponse = message('AuthRoleAddResponse', done);
export const AuthRoleDeleteResponse = message('AuthRoleDeleteResponse', done);
export const AuthRoleGrantPermissionResponse = message('AuthRoleGrantPermissionResponse', done);
export const AuthRoleRevokePermissionResponse = message('AuthRoleRevokePermissionResponse', done);
